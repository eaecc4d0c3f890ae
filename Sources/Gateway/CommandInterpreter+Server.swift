import KeyValue
import Paxos
import Replica
import Routing
import Sharding

/// Commands about the node, and about the gateway's own table of commands.
extension CommandInterpreter {
    /// A name in the request takes a few bytes, but its description in the reply takes thousands.
    private static let namesMax = 256
    private static var tooManyNames: Action { .error("ERR more than \(namesMax) arguments; without a name all commands are returned") }

    func monitor() -> Action {
        gateway.startMonitoring(client)
        return .reply(.ok)
    }

    func time() -> Action {
        let microseconds = gateway.wallClockMicroseconds()
        return .reply(.array([.text(String(microseconds / 1_000_000)), .text(String(microseconds % 1_000_000))]))
    }

    func info(_ arguments: Arguments) -> Action {
        gateway.countKeys()
        let sections = Set((1..<arguments.count).map { arguments.text($0).lowercased() })
        return .gathering { reply in gateway.info(sections: sections) { reply(.verbatim($0)) } }
    }

    /// `DECREE SNAPSHOT shard`, or `DECREE SNAPSHOT READ shard slot offset`
    func snapshot(_ arguments: Arguments) throws(RequestError) -> Action {
        if arguments.count == 3 { return .administration(.makeSnapshot(shard: arguments.text(2))) }
        guard arguments.isWord(2, "READ"), arguments.count == 6 else { throw .syntax }
        let slot = try arguments.number(at: 4)
        let offset = try arguments.number(at: 5)
        guard slot > 0, offset >= 0 else { throw .notAnInteger }
        return .administration(.readSnapshot(shard: arguments.text(3), slot: UInt64(slot), offset: UInt64(offset)))
    }

    /// `DECREE CONFIG [text]`
    func clusterFile(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count > 2 else { return .reply(.text(gateway.clusterFile)) }
        guard arguments.count == 3 else { throw .syntax }
        return .administration(.node(.takeClusterFile(text: arguments.text(2))))
    }

    /// `DECREE REPLICA ADD|WITNESS|REMOVE shard`
    func replica(_ arguments: Arguments) throws(RequestError) -> Action {
        if arguments.isWord(2, "ADD") { return .administration(.addReplica(shard: arguments.text(3))) }
        if arguments.isWord(2, "WITNESS") { return .administration(.addReplica(shard: arguments.text(3), isWitness: true)) }
        guard arguments.isWord(2, "REMOVE") else { throw .syntax }
        return .administration(.removeReplica(shard: arguments.text(3)))
    }

    func configGet(_ arguments: Arguments) -> Action {
        let patterns = (2..<arguments.count).map { Glob(Array(arguments.text($0).lowercased().utf8)) }
        var items: [Reply] = []
        for (name, value) in parameters where patterns.contains(where: { $0.matches(Array(name.utf8)) }) {
            items.append(.text(name))
            items.append(.text(value))
        }
        return .reply(.map(items))
    }

    /// Ascending by name. `appendonly`, `databases`, `maxmemory`, `save` and `timeout` describe this store's behaviour in Redis's terms.
    var parameters: [(String, String)] {
        let settings = gateway.settings
        return [
            ("appendonly", "yes"),
            ("databases", String(Database.count)),
            ("key-bytes", String(settings.keyBytesMax)),
            ("maxclients", String(gateway.options.clientsMax)),
            ("maxmemory", "0"),
            ("maxmemory-policy", "noeviction"),
            ("notify-keyspace-events", gateway.options.keyspaceEvents.text),
            ("port", String(gateway.address.port)),
            ("proto-max-bulk-len", String(gateway.limits.requestBytesMax)),
            ("reads", settings.reads.rawValue),
            ("request-timeout", String(settings.requestTimeout.nanoseconds / 1_000_000)),
            ("save", ""),
            ("slowlog-log-slower-than", String(gateway.options.slowLog.thresholdMicroseconds ?? -1)),
            ("slowlog-max-len", String(gateway.options.slowLog.length)),
            ("staleness", String(settings.stalenessMax.nanoseconds / 1_000_000)),
            ("timeout", "0"),
            ("tracking-table-max-keys", String(gateway.options.trackedKeysMax)),
            ("transport", settings.transport.rawValue),
            ("value-bytes", String(settings.valueBytesMax)),
        ] + gateway.options.encodings.parameters
    }

    func commandInfo(_ arguments: Arguments) -> Action {
        guard arguments.count <= Self.namesMax else { return Self.tooManyNames }
        guard arguments.count > 2 else { return .reply(.array(CommandTable.all.map(\.information))) }
        return .reply(.array((2..<arguments.count).map { CommandTable.named(arguments.text($0))?.information ?? .null }))
    }

    /// `COMMAND GETKEYS command [argument …]`
    func commandKeys(_ arguments: Arguments) throws(RequestError) -> Action {
        let request = arguments.dropFirst(2)
        guard let command = CommandTable.find(request[0]) else { throw RequestError("ERR Invalid command specified") }
        guard command.takes(request.count) else { throw RequestError("ERR Invalid number of arguments specified for command") }
        let named = try CommandTable.command(of: request) ?? command
        let keys = named.usedKeys(request).map(\.index).sorted()
        // The number of keys that are counted may be 0.
        guard !keys.isEmpty || named.keys.runs.contains(where: \.isCounted) else {
            throw RequestError("ERR The command has no key arguments")
        }
        return .reply(.array(keys.map { .bulk(request.copy($0)) }))
    }

    /// Commands that do not exist are left out.
    func commandDocs(_ arguments: Arguments) -> Action {
        guard arguments.count <= Self.namesMax else { return Self.tooManyNames }
        let commands = arguments.count > 2 ? (2..<arguments.count).compactMap { CommandTable.named(arguments.text($0)) } : CommandTable.all
        return .reply(.map(commands.flatMap { [.text($0.name), $0.documentation] }))
    }

    /// `COMMAND LIST [FILTERBY <MODULE name | ACLCAT category | PATTERN pattern>]`
    func commandList(_ arguments: Arguments) throws(RequestError) -> Action {
        if arguments.count == 2 { return .reply(.array(CommandTable.all.flatMap { [$0] + $0.subcommands }.map { .text($0.name) })) }
        guard arguments.count == 5, arguments.isWord(2, "FILTERBY") else { throw .syntax }
        let isWanted: (CommandSpecification) -> Bool
        if arguments.isWord(3, "PATTERN") {
            let pattern = Glob(Array(arguments.text(4).lowercased().utf8))
            isWanted = { pattern.matches(Array($0.name.utf8)) }
        } else if arguments.isWord(3, "ACLCAT") {
            let category = arguments.text(4).lowercased()
            isWanted = { $0.categories.contains { $0.rawValue == category } }
        } else if arguments.isWord(3, "MODULE") {
            isWanted = { _ in false }
        } else {
            throw .syntax
        }
        return .reply(.array(CommandTable.all.flatMap { [$0] + $0.subcommands }.filter(isWanted).map { .text($0.name) }))
    }
}

extension Reply {
    init(_ reply: AdministrationReply) {
        self =
            switch reply {
            case .done: .ok
            // The hash is sent as text: it is unsigned, and RESP's integers are signed.
            case .snapshot(let offer):
                .array([
                    .integer(Int64(offer.slot.rawValue)), .integer(Int64(offer.byteCount)), .text(String(offer.hash, radix: 16)),
                ])
            case .bytes(let bytes): .bulk(bytes)
            case .progress(let text): .simple(text)
            case .notLeader: .error("NOTLEADER this node does not lead the shard")
            case .refused(let text): .error(text)
            }
    }
}

extension CommandSpecification {
    /// A row of `COMMAND`.
    var information: Reply {
        .array([
            .text(name), .integer(Int64(arity)), .set(flags.map { .simple($0.rawValue) }),
            .integer(Int64(keys.first)), .integer(Int64(keys.last)), .integer(Int64(keys.step)),
            .set(categories.map { .simple("@" + $0.rawValue) }), .set(tips.map { .text($0.rawValue) }),
            .set(keys.runs.map(\.specification)), .set(subcommands.map(\.information)),
        ])
    }

    /// An entry of `COMMAND DOCS`.
    var documentation: Reply {
        var items: [Reply] = [
            .text("summary"), .text(summary), .text("since"), .text(since), .text("group"), .text(group.rawValue),
            .text("complexity"), .text(complexity),
        ]
        if !subcommands.isEmpty {
            items += [.text("subcommands"), .map(subcommands.flatMap { [.text($0.name), $0.documentation] })]
        }
        return .map(items)
    }
}

extension CommandSpecification.KeyPlaces.Run {
    /// The positions of the keys in the form of Redis 7. `lastkey` counts from the first key or, if negative, from the end.
    fileprivate var specification: Reply {
        .map([
            .text("flags"), .set(access.map { .simple($0.rawValue) }),
            .text("begin_search"),
            .map([.text("type"), .text(isAfterStreams ? "keyword" : "index"), .text("spec"), .map(isAfterStreams ? behindWord : atIndex)]),
            .text("find_keys"),
            .map([.text("type"), .text(isCounted ? "keynum" : "range"), .text("spec"), .map(isCounted ? afterTheirNumber : inRange)]),
        ])
    }

    private var atIndex: [Reply] { [.text("index"), .integer(Int64(first))] }
    private var behindWord: [Reply] { [.text("keyword"), .text("STREAMS"), .text("startfrom"), .integer(1)] }

    private var inRange: [Reply] {
        [
            .text("lastkey"), .integer(Int64(isAfterStreams ? -1 : last < 0 ? last : last - first)), .text("keystep"),
            .integer(Int64(step)),
            .text("limit"), .integer(isAfterStreams ? 2 : 0),
        ]
    }

    private var afterTheirNumber: [Reply] {
        [.text("keynumidx"), .integer(0), .text("firstkey"), .integer(1), .text("keystep"), .integer(Int64(step))]
    }
}
