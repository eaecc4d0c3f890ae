import DecreeCommands
import DecreeRDB
import DecreeRESP
import DecreeRows
import DecreeSharding

/// A command that an import sends to the cluster.
struct ImportRequest {
    enum Kind: Hashable {
        case batchable
        /// Must be sent with no other request in flight, because it uses a second database, or runs as a script with a time limit.
        case alone
        /// Affects all shards, so it can't be in a transaction. It is idempotent.
        case clusterWide(deletesKeys: Bool)
    }

    let position: ImportPosition
    let database: Database
    var words: [Bytes]
    /// The key as a client names it. It determines the shard.
    let key: Bytes
    var kind: Kind = .batchable
    /// The command's other keys, in their stored form.
    var otherKeys: [Key] = []
    /// Whether to run the command in a script that discards its reply, because the reply is too long for a transaction.
    var dropsReply: Bool = false

    var storedKeys: [Key] { [database.stored(key)] + otherKeys }

    var sentWords: [Bytes] {
        guard dropsReply else { return words }
        let keys = storedKeys.map(Database.name)
        return [Bytes(word: "EVAL"), Bytes(word: "redis.call(unpack(ARGV))"), Bytes(word: keys.count)] + keys + words
    }

    var byteCount: Int { words.reduce(0) { $0 + $1.count } }
    var messageSubject: String {
        Self.messageSubject(command: words[0], key: kind == .batchable || kind == .alone ? key : nil, in: Int64(database.number))
    }

    static func messageSubject(command: Bytes? = nil, key: Bytes?, in database: some BinaryInteger) -> String {
        let parts = [command?.uppercasedText, key.map(KeyText.quoted), database == 0 ? nil : "in database \(database)"]
        return parts.compactMap(\.self).joined(separator: " ")
    }
}

/// Checks, without asking a node, whether the cluster would accept a key or a command. Its methods throw `RequestError` with the reason.
struct ImportLimits {
    private static let commands: [String: DataCommand] = Dictionary(Catalog.commands.map { ($0.description.name.uppercased(), $0) }) { $1 }

    private let target: ImportTarget
    private let parser: CommandParser
    let isMerging: Bool

    init(_ target: ImportTarget, isMerging: Bool) { (self.target, parser, self.isMerging) = (target, target.parser, isMerging) }

    static func database(_ number: some BinaryInteger) throws -> Database {
        guard let database = Database(Int64(clamping: number)) else { throw RequestError("there are only \(Database.count) databases") }
        return database
    }

    func check(_ key: RDBFileReader.Key) throws { try check(stored: try Self.database(key.database).stored(key.name)) }

    func check(stored key: Key) throws {
        let byteCount = Database.name(of: key).count
        guard byteCount <= parser.keyBytesMax else {
            throw RequestError("the key's \(byteCount) bytes are over the limit of \(parser.keyBytesMax) (key-bytes)")
        }
        try requireSingleShard(of: [key])
    }

    private func requireSingleShard(of keys: [Key]) throws {
        guard keys.allSatisfy({ target.cluster.ordinal(owning: $0) != nil }) else { throw RequestError("no shard owns the key") }
    }

    func check(_ chunk: RDBChunk) throws {
        switch chunk {
        case .string(let string): try check([string])
        case .list(let items), .set(let items): try check(items)
        case .sortedSet(let members): try check(members.lazy.map(\.name))
        case .hash(let fields): for field in fields { try check([field.name, field.value], areTogether: true) }
        case .entries(let entries): for entry in entries { try check(entry.fields, areTogether: true) }
        case .streamEnd(let end):
            let pendingCount = end.groups.lazy.flatMap(\.consumers).reduce(0) { $0 + $1.pending.count }
            guard 48 * pendingCount < parser.commandBytesMax else {
                throw RequestError("its \(pendingCount) pending entries are more than one command may have: acknowledge some")
            }
        }
    }

    private func check(_ strings: some Sequence<Bytes>, areTogether: Bool = false) throws {
        var sum = 0
        for string in strings {
            sum += string.count + 16
            guard string.count <= parser.valueBytesMax else {
                throw RequestError("a value of \(string.count) bytes is over the limit of \(parser.valueBytesMax) (value-bytes)")
            }
        }
        guard !areTogether || sum < parser.commandBytesMax else {
            throw RequestError("an element of \(sum) bytes is over the limit of \(parser.commandBytesMax) for a command")
        }
    }

    func request(_ words: [Bytes], in database: Database, at position: ImportPosition) throws -> ImportRequest {
        func request(_ key: Bytes, _ kind: ImportRequest.Kind, otherKeys: [Key] = []) -> ImportRequest {
            ImportRequest(position: position, database: database, words: words, key: key, kind: kind, otherKeys: otherKeys)
        }
        let name = words[0].uppercasedText
        switch name {
        case "FLUSHALL", "FLUSHDB":
            guard !isMerging else {
                throw RequestError("with --merge or several primaries, it would delete keys that are not the source's")
            }
            return request([], .clusterWide(deletesKeys: true))
        case "FUNCTION", "SCRIPT": return request([], .clusterWide(deletesKeys: false))
        // Redis 6 and older may replicate a script itself instead of its effects.
        case "EVAL", "EVALSHA": return request(words.count > 3 && words[2].integer != 0 ? words[3] : [], .alone)
        default: break
        }
        guard let command = Self.commands[name] ?? words.dropFirst().first.flatMap({ Self.commands["\(name)|\($0.uppercasedText)"] }) else {
            throw RequestError("Decree has no such command")
        }
        guard command.description.acceptsArgumentCount(words.count) else { throw RequestError.wrongArity(command.description.name) }
        let parsed = try CopiedArguments(words).with { try parser.parse(command, $0, in: database) }
        let keys = parsed.operation?.routedKeys.all ?? []
        try requireSingleShard(of: keys)
        // A command with key patterns must also be sent alone, since the matching keys may be in any of `ImportWriter`'s lanes.
        let needsScript = parsed.operation.map { $0.needsProcedure || $0.hasKeyPatterns } ?? false
        let isAlone = needsScript || keys.contains { Database(of: $0) != database }
        let key = keys.first.map(Database.name) ?? words.dropFirst().first ?? []
        return request(key, isAlone ? .alone : .batchable, otherKeys: keys.filter { $0 != database.stored(key) })
    }
}
