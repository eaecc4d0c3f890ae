import DecreeCommands
import DecreeRESP
import DecreeRows
import DecreeShardState
import Testing

/// Splits a request line into its arguments at the spaces.
func words(_ line: String) -> [Bytes] { line.split(separator: " ").map { Bytes($0.utf8) } }

extension Mutation {
    /// Parses the words of `line`, followed by `rest`, as a write.
    static func request(_ line: String, _ rest: [Bytes] = []) throws -> Mutation {
        guard case .mutation(let mutation) = try Command(request: words(line) + rest) else { throw RequestError("\(line) is no write") }
        return mutation
    }

    /// Like `request`, but traps on an error. It is for test arguments, where nothing may throw.
    static func literal(_ line: String) -> Mutation {
        do { return try request(line) } catch { preconditionFailure("\(line): \(error)") }
    }
}

extension Query {
    /// Parses the words of `line`, followed by `rest`, as a read.
    static func request(_ line: String, _ rest: [Bytes] = []) throws -> Query {
        guard case .query(let query) = try Command(request: words(line) + rest) else { throw RequestError("\(line) is no read") }
        return query
    }
}

extension CommandParser {
    /// Unlike `Command(request:)`, this uses the parser's own limits, clock and seeds, and also returns the form of the reply.
    func command(_ request: [Bytes], in database: Database = .first) throws -> (command: Command, form: ReplyForm) {
        let names = request.prefix(2).map { String(decoding: $0, as: UTF8.self).lowercased() }
        let found = [names.joined(separator: "|"), names[0]].compactMap { name in Catalog.commands.first { $0.description.name == name } }
        let command = try #require(found.first)
        try #require(command.description.acceptsArgumentCount(request.count))
        let parsed = try CopiedArguments(request).with { (arguments) throws(RequestError) in try parse(command, arguments, in: database) }
        return try #require(parsed.command)
    }
}
