import DecreeCommands
import DecreeLoops
import DecreeRESP
import DecreeRows
import NIOCore
import Synchronization

/// Connects the node's `SentinelState` to its peers and clients.
///
/// A client that finds its node through a Sentinel may ask again only when its data connection ends, so a node that can't serve has to
/// close that connection. But it looks like any other connection, so such clients are recognized by their hosts.
package struct SentinelClients {
    let gateway: Gateway

    package var isServing: Bool { gateway.shared.sentinel.withLock { $0.view?.isServing ?? false } }
    /// Whether some peer reports a shard that does not answer it.
    package var hasPeerWithUnreachableShards: Bool { gateway.shared.sentinel.withLock { $0.health.hasPeerWithUnreachableShards } }

    /// Feeds an observation to the Sentinel state, and renews the leases of open connections when that is due. It is called once per
    /// `SentinelObservation.interval` on one gateway, and acts for the clients of all event loops.
    package func observe(_ seen: SentinelObservation) {
        guard updateState({ $0.observe(seen) }) else { return }
        gateway.onEveryLoop { gateway in
            for handler in gateway.handlers.values {
                if let client = handler.client { gateway.sentinelClients.renewLeases(of: client) }
            }
        }
    }

    /// Makes the next observation send all hosts and their primaries to the peers. A peer needs that after each new connection, since it
    /// may have restarted or missed messages.
    package func scheduleFullStateBroadcast() { gateway.shared.sentinel.withLock { $0.needsFullStateBroadcast = true } }

    func handlePeerMessage(_ bytes: Bytes) {
        let message = SentinelMessage(bytes)
        updateState { $0.handlePeerMessage(message) }
    }

    /// Handles a client's request for its primary: assigns one to its host if needed, and returns the topology. Returns nil before the
    /// node's first observation of its peers.
    func requestPrimary(for client: ClientState, mayReturn: Bool = false) -> ClientTopology? {
        updateState { state in
            if let host = state.view?.host(of: client) { state.handlePrimaryRequest(from: host, mayReturn: mayReturn) }
        }
        return knownTopology(for: client)
    }

    /// Returns the topology for the client without side effects: its host is neither recorded as a Sentinel user nor assigned a primary.
    func knownTopology(for client: ClientState) -> ClientTopology? {
        gateway.shared.sentinel.withLock { state -> ClientTopology? in
            guard let view = state.view else { return nil }
            return ClientTopology(view, state.hosts[view.host(of: client)], for: client)
        }
    }

    /// Runs `body` once this node has finished starting. Until then it may not know which primaries the other nodes have assigned.
    /// `NodeHealth` bounds that time.
    func whenStarted(_ body: @escaping () -> Void) {
        guard gateway.options.sentinel?.isStarting == true else { return body() }
        gateway.eventLoop.assumeIsolated().scheduleTask(in: SentinelState.settlingTime) { whenStarted(body) }
    }

    /// Runs `body` once the other nodes have had time to learn what this node has decided for the client's host. A client may ask all
    /// Sentinels at the same time, and should get the same answer from each.
    func whenSettled(for client: ClientState, _ body: @escaping () -> Void) {
        let host: String = gateway.options.sentinel?.host(of: client) ?? ""
        let time: NIODeadline? = gateway.shared.sentinel.withLock { $0.hosts.entries[host]?.settlesAt }
        guard let time, time > gateway.eventLoop.now else { return body() }
        gateway.eventLoop.assumeIsolated().scheduleTask(deadline: time, body)
    }

    /// Runs `body` on the shared Sentinel state under its lock. Then broadcasts the resulting message to the peers, and notifies the
    /// clients.
    func updateState<Value: Sendable>(_ body: (inout SentinelState) -> Value) -> Value {
        let (value, before, after, effects) = gateway.shared.sentinel.withLock {
            state -> (Value, SentinelView?, SentinelView?, SentinelState.Effects) in
            state.now = gateway.eventLoop.now
            state.wallClockMicroseconds = gateway.wallClockMicroseconds()
            let before: SentinelView? = state.view
            let value: Value = body(&state)
            return (value, before, state.view, exchange(&state.effects, with: SentinelState.Effects()))
        }
        let bytes: Bytes = effects.message.bytes
        if !bytes.isEmpty { gateway.broadcast(NodeNotice.sentinelHosts.makeBroadcast(bytes)) }
        if after != before {
            gateway.shared.options.withLock { $0.sentinel = after }
            gateway.sharedStateChanged()
        }
        if let before, let after, after != before || effects.changesRoles || !effects.formerPrimaries.isEmpty {
            let events = SentinelEvents(before: before, after: after, formerPrimaries: effects.formerPrimaries)
            gateway.onEveryLoop { $0.sentinelClients.notifyClients(events) }
        }
        return value
    }

    /// Returns a `READONLY` error if the command needs the cluster and the client should move to another node, or nil if it may run here.
    /// Libraries know this error from demoted Redis primaries.
    func refusal(of action: Action, from client: ClientState) -> Action? {
        var needsCluster: Bool = action.concernsKeys
        if case .subscription(.subscribe(let names), _) = action { needsCluster = !names.allSatisfy(Self.isSentinelChannel) }
        guard needsCluster, mustMoveToAnotherNode(client) else { return nil }
        return .lastReply(
            .error("READONLY this node reaches no majority, or not all shards: nothing has happened. Ask a Sentinel for another node"))
    }

    private func renewLeases(of client: ClientState) {
        SentinelRoles(gateway, client).renewLeases()
        guard client.isSubscriber, client.listenerKind == .sentinel || Self.isSentinelConnection(client),
            let host = gateway.options.sentinel?.host(of: client)
        else { return }
        updateState { $0.keepPrimary(of: host) }
    }

    private func notifyClients(_ events: SentinelEvents) {
        for handler in gateway.connections {
            guard let client = handler.client else { continue }
            if mustCloseConnection(client, after: events) {
                handler.closeAndDropRequests()
            } else if SentinelRoles(gateway, client).isReportedRoleOutdated {
                handler.stop()
            } else if client.isSubscriber {
                let host: String = events.after.host(of: client)
                let assignment: PrimaryAssignment? = gateway.shared.sentinel.withLock { $0.hosts[host] }
                for message in events.messages(for: client, assignment) { handler.push(message) }
            }
        }
    }

    private func mustCloseConnection(_ client: ClientState, after events: SentinelEvents) -> Bool {
        if client.listenerKind == .sentinel { return events.after.isCutOff }
        // A stopping node does not close data connections here, because it answers the requests in flight first.
        return !events.after.isStopping && mustMoveToAnotherNode(client) && !events.before.sendsClientsAway
            && !Self.isSentinelConnection(client)
    }

    private func mustMoveToAnotherNode(_ client: ClientState) -> Bool {
        guard gateway.sendsClientsToOtherNode, client.listenerKind == .client, !client.readsLocally,
            let host = gateway.options.sentinel?.host(of: client)
        else { return false }
        return gateway.shared.sentinel.withLock { $0.hosts.entries[host] != nil }
    }

    private static func isSentinelChannel(_ channel: Bytes) -> Bool { channel.first == UInt8(ascii: "+") || channel == [UInt8(ascii: "*")] }

    private static func isSentinelConnection(_ client: ClientState) -> Bool {
        client.isSubscriber
            ? client.subscriptions.values.allSatisfy { $0.allSatisfy(isSentinelChannel) }
            : client.lastCommand?.name.hasPrefix("sentinel") ?? false
    }
}

extension Gateway {
    package var sentinelClients: SentinelClients { SentinelClients(gateway: self) }
}
