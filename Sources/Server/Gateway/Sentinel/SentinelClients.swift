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
package struct SentinelClients {
    let gateway: Gateway

    package var isServing: Bool { gateway.shared.sentinel.withLock { $0.view?.isServing ?? false } }
    /// Whether some peer has reported that it can't reach one of the shards.
    package var hasPeerWithUnreachableShards: Bool { gateway.shared.sentinel.withLock { $0.health.hasPeerWithUnreachableShards } }

    /// Updates the Sentinel state with a new sample of the peers and shards that this node can reach. Every few seconds, it also renews the
    /// leases by which open Sentinel connections keep their machine's primary and reported roles. One event loop calls it periodically, on
    /// behalf of all loops.
    package func observe(_ seen: SentinelObservation) {
        guard updateState({ $0.observe(seen) }) else { return }
        gateway.onEveryLoop { gateway in
            for handler in gateway.handlers.values {
                if let client = handler.client { gateway.sentinelClients.renewLeases(of: client) }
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
    func requestPrimary(for client: ClientState, mayReturn: Bool = false) -> ClientTopology? {
        updateState { state in
            if let host = state.view?.host(of: client) { state.handlePrimaryRequest(from: host, mayReturn: mayReturn) }
        }
        return knownTopology(for: client)
    }

    /// Returns the primary and replicas to show to the client, without side effects: its machine is neither recorded as using Sentinel nor
    /// assigned a primary.
    func knownTopology(for client: ClientState) -> ClientTopology? {
        gateway.shared.sentinel.withLock { state -> ClientTopology? in
            guard let view = state.view else { return nil }
            return ClientTopology(view, state.hosts[view.host(of: client)], for: client)
        }
    }

    /// Runs `body` once this node has finished starting, which `NodeHealth` limits to a few seconds. Before that, it may not know which
    /// primaries the other nodes have assigned to clients.
    func whenStarted(_ body: @escaping () -> Void) {
        guard gateway.options.sentinel?.isStarting == true else { return body() }
        gateway.eventLoop.assumeIsolated().scheduleTask(in: SentinelState.settlingTime) { whenStarted(body) }
    }

    /// Runs `body` once the other nodes have had time to learn the primary and roles that this node has chosen for the client's machine. A
    /// client may ask all Sentinels together, and should get the same answer from each.
    func whenSettled(for client: ClientState, _ body: @escaping () -> Void) {
        let host: String = gateway.options.sentinel?.host(of: client) ?? ""
        let time: NIODeadline? = gateway.shared.sentinel.withLock { $0.hosts.entries[host]?.settlesAt }
        guard let time, time > gateway.eventLoop.now else { return body() }
        gateway.eventLoop.assumeIsolated().scheduleTask(deadline: time, body)
    }

    /// Runs `body` on the shared Sentinel state under its lock. Then sends any resulting changes to the peers, and notifies the affected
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

    /// Returns a `READONLY` error if this node can't serve requests, the client uses Sentinel, and its command needs other nodes. Otherwise
    /// returns nil. Libraries react to this error by asking a Sentinel again, since a demoted Redis primary sends it too.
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
        // While the node shuts down, leave data connections open here: the shutdown closes them after it has answered their requests in
        // flight.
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
