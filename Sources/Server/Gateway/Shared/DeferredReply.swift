import DecreeRESP

/// A pending reply that needs input from other event loops or from the shards. For example, `CLIENT LIST` has to ask every loop for its
/// clients.
final class DeferredReply {
    fileprivate var reply: Reply?
    /// Receives the finished reply. It has to be set before the event loop runs its next task, which may deliver that reply.
    var completion: (Reply) -> Void = { _ in }
}

extension Action {
    /// Returns the action for a reply that `gather` collects from all event loops. If `gather` completes synchronously, as it does with one
    /// event loop, the action is an ordinary reply. If `isLast` is set, the connection closes after the reply.
    static func asyncReply(closesConnection isLast: Bool = false, _ gather: (@escaping (Reply) -> Void) -> Void) -> Action {
        let gathered = DeferredReply()
        gather { reply in
            gathered.reply = reply
            gathered.completion(reply)
        }
        guard let reply = gathered.reply else { return .deferredReply(gathered, closesConnection: isLast) }
        return isLast ? .replyAndClose(reply) : .reply(reply)
    }
}
