import DecreeRESP

/// A reply that is not complete until other event loops, or the service, have contributed to it, as for `CLIENT LIST`.
final class GatheredReply {
    fileprivate var reply: Reply?
    /// Receives the finished reply. It has to be set before the event loop runs its next task, which may deliver that reply.
    var completion: (Reply) -> Void = { _ in }
}

extension Action {
    /// Returns the action for a reply that `gather` collects from all event loops. That is an ordinary reply if `gather` completes inline,
    /// as it does with one event loop. `isLast` closes the connection after the reply.
    static func gathering(isLast: Bool = false, _ gather: (@escaping (Reply) -> Void) -> Void) -> Action {
        let gathered = GatheredReply()
        gather { reply in
            gathered.reply = reply
            gathered.completion(reply)
        }
        guard let reply = gathered.reply else { return .gatheredReply(gathered, isLast: isLast) }
        return isLast ? .lastReply(reply) : .reply(reply)
    }
}
