import DecreeReplica

/// Calls `send` for each index below `count`. Once all replies have arrived, passes them to `then` in the order of the indexes.
func gatherReplies(_ count: Int, send: (Int, @escaping (ServiceReply) -> Void) -> Void, then: @escaping ([ServiceReply]) -> Void) {
    guard count > 0 else { return then([]) }
    var replies = [ServiceReply?](repeating: nil, count: count)
    var missing = count
    for index in 0..<count {
        send(index) { reply in
            guard replies[index] == nil else { return }
            replies[index] = reply
            missing -= 1
            if missing == 0 { then(replies.compactMap { $0 }) }
        }
    }
}
