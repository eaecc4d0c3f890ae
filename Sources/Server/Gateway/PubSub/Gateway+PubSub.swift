import DecreeLoops
import DecreeRESP
import DecreeRouting
import DecreeScripting
package import DecreeShardState
import NIOCore
import Synchronization

extension Gateway {
    /// What a client asks for with `SUBSCRIBE`, `UNSUBSCRIBE` and their relatives.
    enum SubscriptionChange {
        case subscribe([[UInt8]])
        /// Unsubscribes from the given names. An empty list means all of the client's subscriptions of that kind.
        case unsubscribe([[UInt8]])
    }

    /// Subscribes or unsubscribes the client, and returns one confirmation for each channel or pattern.
    func changeSubscriptions(_ change: SubscriptionChange, _ kind: SubscriptionKind, of client: ClientState) -> [Reply] {
        defer { scheduleSubscriberCountBroadcast() }
        switch change {
        case .subscribe(let names):
            withClientDirectory { clients in
                if !client.isSubscriber { clients.subscriptions.subscribedAtByClientID[client.id] = eventLoop.now }
                // Do not register a client of the dedicated Sentinel port as a subscriber. It gets only Sentinel events such as
                // `+switch-master`, which are pushed to it separately, and no published messages.
                for name in names where client.listenerKind != .sentinel { clients.subscriptions.subscribe(client.id, to: name, kind) }
            }
            return names.map { name in
                client.subscriptions[kind, default: []].insert(name)
                return subscriptionConfirmation(kind.subscribeCommandNames.subscribed, name, kind, client)
            }
        case .unsubscribe(let names):
            let names = names.isEmpty ? Array(client.subscriptions[kind] ?? []) : names
            guard !names.isEmpty else { return [subscriptionConfirmation(kind.subscribeCommandNames.unsubscribed, nil, kind, client)] }
            withClientDirectory { for name in names { $0.subscriptions.unsubscribe(client.id, from: name, kind) } }
            return names.map { name in
                client.subscriptions[kind]?.remove(name)
                return subscriptionConfirmation(kind.subscribeCommandNames.unsubscribed, name, kind, client)
            }
        }
    }

    func unsubscribeFromAll(_ client: ClientState) {
        guard !client.subscriptions.isEmpty else { return }
        for (kind, names) in client.subscriptions {
            shared.clients.withLock { for name in names { $0.subscriptions.unsubscribe(client.id, from: name, kind) } }
        }
        shared.clients.withLock { $0.subscriptions.subscribedAtByClientID[client.id] = nil }
        client.subscriptions = [:]
        scheduleSubscriberCountBroadcast()
    }

    private func scheduleSubscriberCountBroadcast() { on(PubSubExchange.owningEventLoopIndex) { $0.pubSub?.scheduleSendToPeers() } }

    /// Returns how many channels or patterns of this kind have subscribers on this node.
    func locallySubscribedTopicCount(of kind: SubscriptionKind) -> Int {
        shared.clients.withLock { $0.subscriptions.locallySubscribedTopicCount(of: kind) }
    }

    private func subscriptionConfirmation(_ word: String, _ name: [UInt8]?, _ kind: SubscriptionKind, _ client: ClientState) -> Reply {
        .push([.text(word), name.map { .bulk($0) } ?? .null, .integer(Int64(client.subscriptionCount(reportedFor: kind)))])
    }

    /// Sends a message to its subscribers on all nodes, and returns how many subscribers there are.
    func publishAndCountReceivers(_ publication: Publication) -> Int {
        if InternalNotification(publication) == nil {
            on(PubSubExchange.owningEventLoopIndex, byteCount: publication.channel.count + publication.payload.count) {
                $0.pubSub?.publish(publication)
            }
        }
        return deliverLocallyAndCountReceivers(publication)
    }

    package func handleBroadcast(_ message: Broadcast) {
        switch message {
        case .published(let publication):
            switch InternalNotification(publication) {
            case .sentinelStateUpdate: sentinelEmulation.handlePeerMessage(publication.payload)
            case .users: service.administer(.nodeWide(.changeUsers(nil))) { _ in }
            // Ignore an unknown notification from a newer release. It can't be a client's message, since those arrive as `.pubSub`.
            case nil: break
            }
        case .pubSub(let packet): pubSub?.handlePacket(packet)
        case .script(let source): scripts.cache.insert(source)
        case .scriptsFlushed: scripts.cache.removeAll()
        case .scriptsKilled: scripts.engine?.kill()
        }
    }

    /// Whether every event loop's inbox has capacity for messages from other nodes.
    var hasCapacityForPeerMessages: Bool { !(0..<loop.all.count).contains { loop.all.isFull($0) } }

    func deliverLocallyAndCountReceivers(_ publication: Publication) -> Int { withClientDirectory { $0.publish(publication) } }
}
