import DecreeCommands
import DecreeLoops
import DecreeRESP
import DecreeRows
import NIOCore
import Synchronization

/// Connects the node's `SentinelState` to its peers and clients.
///
/// A client that finds its node through a Sentinel may ask again only when its connection ends, and that connection looks like any other. So clients
/// are known by their hosts.
package struct SentinelClients {
    let gateway: Gateway

    package var serves: Bool { gateway.shared.sentinel.withLock { $0.view?.serves ?? false } }
    /// Whether some shard does not answer a peer.
    package var hasPeerWithGaps: Bool { gateway.shared.sentinel.withLock { $0.health.hasPeerWithGaps } }

    /// One gateway gets the call once in each `SentinelObservation.interval`, for the clients of all loops.
    package func observe(_ seen: SentinelObservation) {
        guard change({ $0.observe(seen) }) else { return }
        gateway.onEveryLoop { gateway in
            for handler in gateway.handlers.values {
                if let client = handler.client { gateway.sentinelClients.renewLeases(of: client) }
            }
        }
    }

    /// To be called for each new connection to a node.
    package func shareHosts() { gateway.shared.sentinel.withLock { $0.owesEverything = true } }

    func received(_ bytes: Bytes) {
        let message = SentinelMessage(bytes)
        change { $0.received(message) }
    }

    /// The client asks for its primary. Nil until the node has looked at its peers.
    func topology(for client: ClientState, mayReturn: Bool = false) -> ClientTopology? {
        change { state in
            if let host = state.view?.host(of: client) { state.asked(by: host, mayReturn: mayReturn) }
        }
        return knownTopology(for: client)
    }

    /// Does not make the client's host one that uses a Sentinel.
    func knownTopology(for client: ClientState) -> ClientTopology? {
        gateway.shared.sentinel.withLock { state -> ClientTopology? in
            guard let view = state.view else { return nil }
            return ClientTopology(view, state.hosts[view.host(of: client)], for: client)
        }
    }

    /// Waits while the node may not know what the others have told a host. `NodeHealth` bounds that time.
    func whenStarted(_ body: @escaping () -> Void) {
        guard gateway.options.sentinel?.isStarting == true else { return body() }
        gateway.eventLoop.assumeIsolated().scheduleTask(in: SentinelState.settlingTime) { whenStarted(body) }
    }

    /// Waits until the others know what this node has decided for the client's host. A client may ask them all at once.
    func whenSettled(for client: ClientState, _ body: @escaping () -> Void) {
        let host: String = gateway.options.sentinel?.host(of: client) ?? ""
        let time: NIODeadline? = gateway.shared.sentinel.withLock { $0.hosts.entries[host]?.settlesAt }
        guard let time, time > gateway.eventLoop.now else { return body() }
        gateway.eventLoop.assumeIsolated().scheduleTask(deadline: time, body)
    }

    /// Changes the state, and tells peers and clients what follows.
    func change<Value: Sendable>(_ body: (inout SentinelState) -> Value) -> Value {
        let (value, before, after, effects) = gateway.shared.sentinel.withLock {
            state -> (Value, SentinelView?, SentinelView?, SentinelState.Effects) in
            state.now = gateway.eventLoop.now
            state.wallTime = gateway.wallClockMicroseconds()
            let before: SentinelView? = state.view
            let value: Value = body(&state)
            return (value, before, state.view, exchange(&state.effects, with: SentinelState.Effects()))
        }
        let bytes: Bytes = effects.message.bytes
        if !bytes.isEmpty { gateway.broadcast(NodeNotice.sentinelHosts.broadcast(bytes)) }
        if after != before {
            gateway.shared.options.withLock { $0.sentinel = after }
            gateway.sharedStateChanged()
        }
        if let before, let after, after != before || effects.changesRoles || !effects.formerPrimaries.isEmpty {
            let events = SentinelEvents(before: before, after: after, formerPrimaries: effects.formerPrimaries)
            gateway.onEveryLoop { $0.sentinelClients.tellClients(events) }
        }
        return value
    }

    /// The error for a command that a client would better send to the node that is named now. Its library knows this code from demoted primaries.
    func refusal(of action: Action, from client: ClientState) -> Action? {
        var needsCluster: Bool = action.concernsKeys
        if case .subscription(.subscribe(let names), _) = action { needsCluster = !names.allSatisfy(Self.isOfSentinel) }
        guard needsCluster, hasToLeave(client) else { return nil }
        return .lastReply(
            .error("READONLY this node reaches no majority, or not all shards: nothing has happened. Ask a Sentinel for another node"))
    }

    private func renewLeases(of client: ClientState) {
        SentinelRoles(gateway, client).renewLeases()
        guard client.isSubscriber, client.entrance == .sentinel || Self.asksSentinel(client),
            let host = gateway.options.sentinel?.host(of: client)
        else { return }
        change { $0.keepPrimary(of: host) }
    }

    private func tellClients(_ events: SentinelEvents) {
        for handler in gateway.connections {
            guard let client = handler.client else { continue }
            if hasToClose(client, after: events) {
                handler.revoke()
            } else if SentinelRoles(gateway, client).isOutdated {
                handler.stop()
            } else if client.isSubscriber {
                let host: String = events.after.host(of: client)
                let assignment: PrimaryAssignment? = gateway.shared.sentinel.withLock { $0.hosts[host] }
                for message in events.messages(for: client, assignment) { handler.push(message) }
            }
        }
    }

    private func hasToClose(_ client: ClientState, after events: SentinelEvents) -> Bool {
        if client.entrance == .sentinel { return events.after.isCutOff }
        // A node that stops answers the requests in flight first.
        return !events.after.isStopping && hasToLeave(client) && !events.before.sendsClientsAway && !Self.asksSentinel(client)
    }

    private func hasToLeave(_ client: ClientState) -> Bool {
        guard gateway.namesOtherNode, client.entrance == .client, !client.readsLocally,
            let host = gateway.options.sentinel?.host(of: client)
        else { return false }
        return gateway.shared.sentinel.withLock { $0.hosts.entries[host] != nil }
    }

    private static func isOfSentinel(_ channel: Bytes) -> Bool { channel.first == UInt8(ascii: "+") || channel == [UInt8(ascii: "*")] }

    private static func asksSentinel(_ client: ClientState) -> Bool {
        client.isSubscriber
            ? client.subscriptions.values.allSatisfy { $0.allSatisfy(isOfSentinel) }
            : client.lastCommand?.name.hasPrefix("sentinel") ?? false
    }
}

extension Gateway {
    package var sentinelClients: SentinelClients { SentinelClients(gateway: self) }
}
