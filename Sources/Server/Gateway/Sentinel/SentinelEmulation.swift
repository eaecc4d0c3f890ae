import DecreeCommands
import DecreeLoops
import DecreeRESP
import DecreeRows
import NIOCore
import Synchronization

/// Makes the node act as a Redis Sentinel: it connects the shared `SentinelState` to the node's peers and clients.
///
/// Some libraries ask a Sentinel for a new primary only when their data connection ends, so a node that can't serve requests has to close
/// those connections. They look like any others, so the node closes the connections from every machine that has asked a Sentinel.
package struct SentinelEmulation {
    let gateway: Gateway

    package var canThisNodeServeClients: Bool { gateway.shared.sentinel.withLock { $0.view?.canOwnNodeServeClients ?? false } }
    /// Whether some peer has reported that it can't reach one of the shards.
    package var hasPeerWithUnreachableShards: Bool { gateway.shared.sentinel.withLock { $0.nodeHealth.hasPeerWithUnreachableShards } }

    /// Updates the Sentinel state with a new sample of the peers and shards that this node can reach. Every few seconds, it also renews the
    /// leases of client machines that have a Sentinel connection open (see `clientHostLeaseExpiries`). One event loop calls it
    /// periodically, on behalf of all loops.
    package func handleReachabilitySample(_ seen: ReachabilitySample) {
        guard updateState({ $0.recordSampleReturningRenewalDue(seen) }) else { return }
        gateway.onEveryLoop { gateway in
            for handler in gateway.handlersByClientID.values {
                if let client = handler.client { gateway.sentinelEmulation.renewClientHostLeases(of: client) }
            }
        }
    }

    /// Schedules sending all client hosts and their assigned primaries to the peers, at the next periodic update. A peer needs them after
    /// each reconnection, since it may have restarted or missed messages.
    package func scheduleFullStateBroadcast() { gateway.shared.sentinel.withLock { $0.needsFullStateBroadcast = true } }

    func handlePeerMessage(_ bytes: Bytes) {
        let message = SentinelMessage(bytes)
        updateState { $0.handlePeerMessage(message) }
    }

    /// Assigns a primary to the client's machine if it has none, and returns the primary and replicas to show to the client. Returns nil
    /// just after the start, before this node has checked which peers it reaches.
    func assignPrimaryIfNeeded(for client: ClientState, mayFailBack mayReturn: Bool = false) -> EmulatedTopology? {
        updateState { state in
            if let host = state.view?.clientHostAddress(of: client) { state.handlePrimaryLookup(from: host, mayFailBack: mayReturn) }
        }
        return currentTopology(for: client)
    }

    /// Returns the primary and replicas to show to the client, without side effects: its machine is neither recorded as using Sentinel nor
    /// assigned a primary.
    func currentTopology(for client: ClientState) -> EmulatedTopology? {
        gateway.shared.sentinel.withLock { state -> EmulatedTopology? in
            guard let view = state.view else { return nil }
            return EmulatedTopology(view, state.clientHosts[view.clientHostAddress(of: client)], for: client)
        }
    }

    /// Runs `body` once this node has finished starting, which takes at most a few seconds (see `NodeHealth`). Until then, the node may not
    /// know which primaries the other nodes have assigned to clients.
    func whenNodeHasStarted(_ body: @escaping () -> Void) {
        guard gateway.options.sentinel?.isOwnNodeStarting == true else { return body() }
        gateway.eventLoop.assumeIsolated().scheduleTask(in: SentinelState.peerPropagationDelay) { whenNodeHasStarted(body) }
    }

    /// Runs `body` once the other nodes have had time to learn the primary and roles that this node has chosen for the client's machine. A
    /// client may ask all Sentinels together, and should get the same answer from each.
    func afterPeerPropagationDelay(for client: ClientState, _ body: @escaping () -> Void) {
        let host = gateway.options.sentinel?.clientHostAddress(of: client) ?? ""
        let time = gateway.shared.sentinel.withLock { $0.clientHosts.entriesByHost[host]?.repliesDelayedUntil }
        guard let time, time > gateway.eventLoop.now else { return body() }
        gateway.eventLoop.assumeIsolated().scheduleTask(deadline: time, body)
    }

    /// Runs `body` on the shared Sentinel state under its lock. Then sends any resulting changes to the peers, and notifies the affected
    /// clients.
    func updateState<Value: Sendable>(_ body: (inout SentinelState) -> Value) -> Value {
        let (value, before, after, effects) = gateway.shared.sentinel.withLock {
            state -> (Value, SentinelClusterView?, SentinelClusterView?, SentinelState.PendingNotifications) in
            state.now = gateway.eventLoop.now
            state.wallClockMicroseconds = gateway.wallClockMicroseconds()
            let before = state.view
            let value = body(&state)
            return (value, before, state.view, exchange(&state.pendingNotifications, with: SentinelState.PendingNotifications()))
        }
        let bytes = effects.messageToPeers.bytes
        if !bytes.isEmpty { gateway.broadcast(InternalNotification.sentinelStateUpdate.makeBroadcast(bytes)) }
        if after != before {
            gateway.shared.options.withLock { $0.sentinel = after }
            gateway.sharedStateChanged()
        }
        if let before, let after, after != before || effects.reportedRolesMayHaveChanged || !effects.formerPrimariesByClientHost.isEmpty {
            let events = SentinelEvents(
                viewBeforeChange: before, viewAfterChange: after, formerPrimariesByClientHost: effects.formerPrimariesByClientHost)
            gateway.onEveryLoop { $0.sentinelEmulation.notifyClients(events) }
        }
        return value
    }

    /// Returns a `READONLY` error if this node can't serve requests, the client uses Sentinel, and its command needs other nodes. Otherwise
    /// returns nil. Libraries react to this error by asking a Sentinel again, since a demoted Redis primary sends it too.
    func errorIfClientMustFailOver(for action: Action, from client: ClientState) -> Action? {
        var needsCluster = action.mayReadOrWriteData
        if case .changeSubscriptions(.subscribe(let names), _) = action { needsCluster = !names.allSatisfy(Self.isSentinelChannel) }
        guard needsCluster, mustFailOverToAnotherNode(client) else { return nil }
        return .replyAndClose(
            .error("READONLY this node reaches no majority, or not all shards: nothing has happened. Ask a Sentinel for another node"))
    }

    private func renewClientHostLeases(of client: ClientState) {
        ClientRoleReporter(gateway, client).renewReplicaRoleLeases()
        guard client.isSubscriber, client.listenerKind == .sentinel || Self.isSentinelConnection(client),
            let host = gateway.options.sentinel?.clientHostAddress(of: client)
        else { return }
        updateState { $0.pinToCurrentPrimary(host: host) }
    }

    private func notifyClients(_ events: SentinelEvents) {
        for handler in gateway.connections {
            guard let client = handler.client else { continue }
            if mustCloseConnection(client, after: events) {
                handler.closeAndDropRequests()
            } else if ClientRoleReporter(gateway, client).isReportedRoleOutdated {
                handler.closeGracefully()
            } else if client.isSubscriber {
                let host = events.viewAfterChange.clientHostAddress(of: client)
                let assignment = gateway.shared.sentinel.withLock { $0.clientHosts[host] }
                for message in events.messages(for: client, assignment) { handler.push(message) }
            }
        }
    }

    private func mustCloseConnection(_ client: ClientState, after events: SentinelEvents) -> Bool {
        if client.listenerKind == .sentinel { return events.viewAfterChange.isCutOffFromServingNodes }
        // While the node shuts down, leave data connections open here: the shutdown closes them after it has answered their requests in
        // flight.
        return !events.viewAfterChange.isOwnNodeStopping && mustFailOverToAnotherNode(client)
            && !events.viewBeforeChange.redirectsClientsToOtherNodes
            && !Self.isSentinelConnection(client)
    }

    private func mustFailOverToAnotherNode(_ client: ClientState) -> Bool {
        guard gateway.isRedirectingClientsAway, client.listenerKind == .client, !client.readsFromLocalReplica,
            let host = gateway.options.sentinel?.clientHostAddress(of: client)
        else { return false }
        return gateway.shared.sentinel.withLock { $0.clientHosts.entriesByHost[host] != nil }
    }

    private static func isSentinelChannel(_ channel: Bytes) -> Bool { channel.first == UInt8(ascii: "+") || channel == [UInt8(ascii: "*")] }

    private static func isSentinelConnection(_ client: ClientState) -> Bool {
        client.isSubscriber
            ? client.subscriptions.values.allSatisfy { $0.allSatisfy(isSentinelChannel) }
            : client.lastCommand?.name.hasPrefix("sentinel") ?? false
    }
}

extension Gateway {
    package var sentinelEmulation: SentinelEmulation { SentinelEmulation(gateway: self) }
}
