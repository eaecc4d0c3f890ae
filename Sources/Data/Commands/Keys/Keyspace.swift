import DecreeRESP
import DecreeRows

/// The commands that have no operation type: `GET`, and those that read the whole keyspace.
extension DataCommand {
    static let get = DataCommand(
        "get", arity: 2, .fastRead, keys: .reads, .string, since: "1.0.0", "Returns the value of a key."
    ) { .get(try $0.key(1)) }

    /// The commands that operate on whole databases.
    static let keyspace: [DataCommand] = [
        DataCommand(
            "dbsize", arity: 1, .fastRead, .server, categories: [.keyspace], tips: [.askAllShards, .sum], since: "1.0.0",
            "Returns the number of keys in the database."
        ) { .keyspace(.count, $0.database, .integer) },
        DataCommand(
            "keys", arity: 2, [.readonly], .generic, categories: [.keyspace, .dangerous], tips: [.askAllShards, .anyOrder], since: "1.0.0",
            complexity: "O(N)", "Returns all key names that match a pattern, up to a limit; SCAN has no such limit."
        ) { .keyspace(.keys(pattern: $0.bytes(1)), $0.database, .values) },
        DataCommand(
            "randomkey", arity: 1, [.readonly], .generic, tips: [.askAllShards, .anyOutput], since: "1.0.0", "Returns a random key name."
        ) { .keyspace(.randomKey, $0.database, .value) },
        DataCommand(
            "scan", arity: -2, [.readonly], .generic, tips: [.anyOutput, .askSpecially], since: "2.8.0",
            complexity: "O(1) for a page, O(N) for all", "Iterates over the key names of all shards.", parse: { try scan($0) }),
        DataCommand(
            "swapdb", arity: 3, [.write, .fast], .server, categories: [.keyspace, .dangerous], since: "4.0.0",
            "Accepts the same database twice; others can't be swapped."
        ) {
            let first = try $0.integer(1, from: .min, else: "ERR invalid first DB index")
            let second = try $0.integer(2, from: .min, else: "ERR invalid second DB index")
            guard Database(first) != nil, Database(second) != nil else { throw RequestError.noDatabase }
            guard first == second else { throw RequestError(limit: "ERR databases can't be swapped here: SELECT the other one") }
            return .reply(.ok)
        },
    ]

    /// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
    private static func scan(_ request: CommandRequest) throws(RequestError) -> ParsedCommand {
        let cursor = try request.cursor(1)
        var pattern = Bytes?.none
        var count = 10
        var kind = KeyKind?.none
        var form = ReplyForm.page
        var options = request.options(from: 2)
        while let word = options.word() {
            switch word {
            case "MATCH": pattern = try options.bytes()
            case "COUNT": count = min(Int(clamping: try options.integer(from: 1, else: RequestError.syntax.text)), scanCountMax)
            case "TYPE":
                kind = KeyKind(name: request.arguments.text(try options.next()).lowercased())
                form = kind == nil ? emptyPageForm : .page
            default: throw .syntax
            }
        }
        return .keyspace(.scan(cursor: cursor, count: count, pattern: pattern, kind: kind), request.database, form)
    }

    /// The reply to a scan for an unknown type: no key matches, but the cursor still advances.
    private static let emptyPageForm = ReplyForm {
        if case .page(let next, _) = $0 { ReplyForm.page.reply(to: .page(next: next, keys: [])) } else { nil }
    }
}
