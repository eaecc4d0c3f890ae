import DecreeProcesses
import DecreeRESP
import DecreeRandomness

/// Sends the same random commands to Decree and to Redis, and compares the replies. It has keys of its own, so both servers get each key's
/// commands in the same order.
///
/// Its keys form families, which span shard boundaries. If a command's outcome is unknown, the client abandons that family and uses new
/// keys. A command that Decree refused is not sent to Redis.
final class ComparingClient {
    struct Totals: Sendable {
        var compared = 0
        var refused = 0
        var abandonedFamilies = 0
        var finalKeys = 0
    }

    private(set) var totals = Totals()
    private(set) var differences: [String] = []

    private let number: Int
    private let catalog: CommandCatalog
    private let nodes: [SocketAddress]
    private var random: SplitMix64
    private let redis: RESPClient
    private var decree: RESPClient?
    private var families: [KeyFamily]
    private var family = 0
    private var database = 0
    private var connectionCount = 0
    /// The commands sent for each key, in all databases.
    private var history: [String: [String]] = [:]

    /// The first letters of keys.
    private static let letters = ["a", "b", "c", "d"]
    private static let databases = [0, 1, 15]
    /// No client selects it, so a transaction can always copy and move keys there.
    private static let otherDatabase = 2
    private static let answerSeconds = 20.0

    init(number: Int, seed: UInt64, catalog: CommandCatalog, nodes: [SocketAddress], redis: SocketAddress) throws {
        self.number = number
        self.catalog = catalog
        self.nodes = nodes
        random = SplitMix64(seed: seed &* 1_000 &+ UInt64(number))
        self.redis = try RESPClient(redis, seconds: Self.answerSeconds)
        families = Self.letters.map { KeyFamily(prefix: "\($0):", suffix: ":\(number).0") }
    }

    /// Sends one pipeline.
    func step() throws {
        if random.number(below: 10) == 0 { family = random.number(below: families.count) }
        if random.number(below: 50) == 0 { try select(Self.databases[random.number(below: Self.databases.count)]) }
        let count = 1 + random.number(below: 6)
        var groups: [CommandGroup] = []
        while groups.count < count, groups.last?.expiringKey == nil {
            groups.append(CommandGroup(drawnFrom: catalog, for: families[family], &random))
        }
        if try !compare(groups) {
            totals.abandonedFamilies += 1
            families[family].suffix = ":\(number).\(totals.abandonedFamilies)"
        }
    }

    /// Compares the two servers' keys and their contents. The cluster must be idle.
    func compareContents() throws {
        for database in Self.databases + [Self.otherDatabase] {
            try select(database)
            let ours = try keys { try askDecree($0) }
            let theirs = try keys { try redis.ask($0) }
            for key in ours.symmetricDifference(theirs).sorted() {
                report("only \(ours.contains(key) ? "Decree" : "Redis") has \(key)", keys: [key])
            }
            for key in ours.intersection(theirs).sorted() {
                // A HyperLogLog's bytes include a cached count, which either server may or may not have.
                let type = try key.contains(":estimate") ? "estimate" : redis.ask(["TYPE", key]).text ?? ""
                for read in catalog.reads(of: key, type: type) {
                    _ = try agree(CommandGroup(read, of: KeyFamily(prefix: key)), try askDecree(read.words))
                }
                totals.finalKeys += 1
            }
        }
    }

    /// Runs the groups on both servers and compares the replies. Returns false if the family's contents may differ from now on.
    private func compare(_ groups: [CommandGroup]) throws -> Bool {
        try connect()
        guard let replies = try? decree?.lastReplies(groups.map(\.requests)) else {
            decree = nil
            return false
        }
        for (group, reply) in zip(groups, replies) {
            if reply.isIndeterminate { return false }
            if reply.isRefusal {
                totals.refused += 1
                continue
            }
            guard try agree(group, reply) else { return false }
            if let key = group.expiringKey { try awaitExpiry(of: key) }
        }
        return true
    }

    /// Sends the group to Redis, and compares its reply with that of Decree.
    private func agree(_ group: CommandGroup, _ ours: Reply) throws -> Bool {
        let theirs = try redis.lastReplies([group.requests])[0]
        totals.compared += group.commands.count
        for key in group.keys { history[key, default: []].append("db \(database): \(group)") }
        guard let difference = group.difference(ours, theirs) else { return true }
        let culprit = difference.command.map { CommandGroup($0, of: group.family) } ?? group
        let replies = "Decree: \(difference.one.shown)\n  Redis:  \(difference.other.shown)"
        report("\(culprit) (\(group.form.rawValue))\n  \(replies)", keys: culprit.keys)
        return false
    }

    private func report(_ text: String, keys: [String]) {
        let histories = keys.map { "\n  commands on \($0):" + history[$0, default: []].map { "\n    " + $0 }.joined() }
        differences.append("in database \(database): \(text)\(histories.joined())")
    }

    private func awaitExpiry(of key: String) throws {
        func isAboutToExpire(_ reply: Reply) -> Bool { if case .integer(0...1_000) = reply { true } else { false } }
        let deadline = Deadline(60)
        while try isAboutToExpire(askDecree(["PTTL", key])) || isAboutToExpire(redis.ask(["PTTL", key])) {
            guard !deadline.hasPassed else { throw HarnessFailure(description: "\(key) does not expire") }
            pause(milliseconds: 5)
        }
    }

    private func keys(_ ask: ([String]) throws -> Reply) throws -> Set<String> {
        var (found, cursor) = (Set<String>(), "0")
        repeat {
            let reply = try ask(["SCAN", cursor, "MATCH", "?:*:\(number).*", "COUNT", "500"])
            guard reply.items.count == 2, let next = reply.items[0].text else {
                throw HarnessFailure(description: "SCAN answers \(reply.shown)")
            }
            found.formUnion(reply.items[1].items.compactMap(\.text).filter { key in families.contains { $0.contains(key) } })
            cursor = next
        } while cursor != "0"
        return found
    }

    /// Selects the database. For Decree that happens on a new connection, to the next node.
    private func select(_ database: Int) throws {
        self.database = database
        decree = nil
        _ = try redis.ask(["SELECT", "\(database)"])
    }

    /// Retries until a node answers. Only for reads.
    private func askDecree(_ words: [String]) throws -> Reply {
        let deadline = Deadline(60)
        while !deadline.hasPassed {
            try connect()
            let reply = try? decree?.ask(words)
            if let reply, !reply.isRefusal { return reply }
            if reply == nil { decree = nil }
            pause(milliseconds: 20)
        }
        throw HarnessFailure(description: "no node answers \(words)")
    }

    private func connect() throws {
        let deadline = Deadline(60)
        while decree == nil {
            guard !deadline.hasPassed else { throw HarnessFailure(description: "no node takes a connection") }
            connectionCount += 1
            decree = try? RESPClient(nodes[(number + connectionCount) % nodes.count], seconds: Self.answerSeconds)
            if (try? decree?.ask(["SELECT", "\(database)"])) == .ok { return }
            decree = nil
            pause(milliseconds: 20)
        }
    }
}
