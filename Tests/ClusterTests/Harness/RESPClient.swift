import DecreeRESP
import DecreeRESPWriter

typealias RESPClient = BlockingClient<BlockingSocket>

extension BlockingSocket {
    convenience init(_ address: SocketAddress, seconds: Double) throws(ClientFailure) {
        try self.init(address: address.with { Array(UnsafeRawBufferPointer(start: $0, count: Int($1))) }, seconds: seconds)
    }
}

extension RESPClient {
    convenience init(_ address: SocketAddress, seconds: Double) throws(ClientFailure) {
        self.init(try BlockingSocket(address, seconds: seconds))
    }

    /// Sends one request over a new connection.
    static func ask(_ address: SocketAddress, _ words: [String], seconds: Double = 5) throws(ClientFailure) -> Reply {
        try RESPClient(address, seconds: seconds).ask(words)
    }

    func ask(_ words: [String]) throws(ClientFailure) -> Reply { try ask(bytes: words.map { Array($0.utf8) }) }

    /// Sends a request with binary arguments, and returns the reply.
    func ask(bytes words: [[UInt8]]) throws(ClientFailure) -> Reply {
        try stream.send(Reply.strings(words).bytes(as: .resp2))
        return try reply()
    }

    /// Sends the commands without reading their replies.
    func send(_ commands: [[String]]) throws(ClientFailure) { try stream.send(commands.flatMap { Reply.request($0) }) }

    /// Sends all requests as one pipeline. Returns the last reply of each group, which for a transaction is that to `EXEC`.
    func lastReplies(_ groups: [[[String]]]) throws -> [Reply] {
        try send(groups.flatMap { $0 })
        return try groups.map { group in
            for _ in group.dropLast() { _ = try reply() }
            return try reply()
        }
    }
}
