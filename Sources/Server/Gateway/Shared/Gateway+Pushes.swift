import DecreeLoops
import DecreeRESP
import DecreeRESPWriter
import DecreeRows
import NIOCore
import Synchronization

extension Gateway {
    private static let invalidationChannel = Array("__redis__:invalidate".utf8)

    /// Runs `change` on the node's `ClientDirectory` under its lock. Then delivers all pushes that are queued for this event loop's
    /// clients, and tells the other loops to deliver theirs.
    func withClientDirectory<Value: Sendable>(_ change: (inout ClientDirectory) -> Value) -> Value {
        var pushes: [ClientPush] = []
        swap(&pushes, &reusablePushArray)
        let value = shared.clients.withLock { clients in
            let value = change(&clients)
            clients.takePushes(forLoop: loop.index, into: &pushes) { other, byteCount in
                on(other, byteCount: byteCount) { $0.deliverQueuedPushes() }
            }
            return value
        }
        for push in pushes { send(push) }
        pushes.removeAll(keepingCapacity: true)
        reusablePushArray = pushes
        return value
    }

    func deliverQueuedPushes() { withClientDirectory { _ in } }

    private func send(_ push: ClientPush) {
        switch push {
        case .message(let message, let clients): send(message, to: clients)
        case .closeUnclaimedConnection(let id): handlersByClientID[id]?.closeIfReservedConnectionIsUnclaimed()
        case .disconnectAfterLostMessage(let id):
            guard let handler = handlersByClientID[id], handler.client?.isSubscriber == true else { return }
            counters.disconnectsForLostMessages += 1
            handler.disconnectSubscriber(
                withError: "ERR messages from another node were lost: this client has missed some. Connect and subscribe again")
        case .invalidation(let keys, let id, let isRedirected):
            guard let handler = handlersByClientID[id], let client = handler.client else { return }
            if client.protocolVersion == .resp3 {
                let send = { handler.push(.invalidation(of: keys)) }
                if !isRedirected, handler.waitingRequests.blockedCommand?.tryDeferInvalidation(of: keys, send: send) == true { return }
                if isRedirected || handler.replies.pendingReplies.oldestSlotTrackingState?.tryDeferInvalidation(of: keys) != true { send() }
            } else if isRedirected, client.subscriptions[.channel]?.contains(Self.invalidationChannel) ?? false {
                handler.push(.push([.text("message"), .bulk(Self.invalidationChannel), .keyNamesReply(of: keys)]))
            }
        case .trackingRedirectBroken(let target, let id):
            guard let handler = handlersByClientID[id], handler.client?.protocolVersion == .resp3 else { return }
            handler.push(.push([.text("tracking-redir-broken"), .integer(Int64(target))]))
        }
    }

    private func send(_ message: Reply, to clients: Set<UInt64>) {
        // The message is encoded once for each protocol version, and not once for each client.
        var written: [ProtocolVersion: ByteBuffer] = [:]
        for id in clients {
            guard let handler = handlersByClientID[id], let version = handler.client?.protocolVersion else { continue }
            if written[version] == nil { written[version, default: ByteBuffer()].write(message, as: version) }
            if let bytes = written[version] { handler.push(bytes) }
        }
    }
}

extension Reply {
    /// The RESP3 push that invalidates these keys in a client's cache. Nil keys mean all keys.
    static func invalidation(of keys: [Key]?) -> Reply { .push([.text("invalidate"), keyNamesReply(of: keys)]) }

    fileprivate static func keyNamesReply(of keys: [Key]?) -> Reply {
        keys.map { .array($0.map { .bulk(Database.name(of: $0)) }) } ?? .null
    }
}
