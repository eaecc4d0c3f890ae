import RESP

/// A connection for a client that keeps it between calls, and replaces it when it breaks. It must stay on one thread.
final class ClientConnection {
    private var client: RESPClient

    init(_ address: SocketAddress, seconds: Double) throws {
        client = try RESPClient(address, seconds: seconds)
    }

    func ask(_ words: [String]) throws -> Reply { try client.ask(words) }

    /// Leaves the replies unread.
    func send(_ commands: [[String]]) throws { try client.send(commands) }

    /// Sends all requests as one pipeline. Returns the last reply of each group, which for a transaction is that to `EXEC`.
    func lastReplies(_ groups: [[[String]]]) throws -> [Reply] {
        try client.send(groups.flatMap { $0 })
        var replies: [Reply] = []
        for group in groups {
            for _ in group.dropLast() { _ = try client.reply() }
            replies.append(try client.reply())
        }
        return replies
    }
}
