import DecreeRESP

/// A reply to which other event loops have yet to add their parts.
final class GatheredReply {
    fileprivate var reply: Reply?
    /// Has to be set before the event loop runs its next task.
    var completion: (Reply) -> Void = { _ in }
}

extension Action {
    /// An ordinary reply if `gather` completes at once, as it does with one event loop. `isLast` closes the connection after the reply.
    static func gathering(isLast: Bool = false, _ gather: (@escaping (Reply) -> Void) -> Void) -> Action {
        let gathered = GatheredReply()
        gather { reply in
            gathered.reply = reply
            gathered.completion(reply)
        }
        guard let reply = gathered.reply else { return .gathered(gathered, isLast: isLast) }
        return isLast ? .lastReply(reply) : .reply(reply)
    }
}
