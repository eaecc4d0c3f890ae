import DecreeRESP
import DecreeVirtualWorld

/// Writes that share an entry behave as if each had its own. A client sends pipelines of short writes to keys of all families, while a
/// rival locks some of those keys without changing them.
///
/// Each pipeline appends rising numbers to lists. A list has each acknowledged number once and in order, and no refused one.
final class ShareWorkload: NodeWorkload {
    private static let numbersMax = 1500

    private var pushes: [(key: String, fate: Response.Fate)] = []
    private lazy var lists = (0..<space.run.plan.familyCount).flatMap { [space.key("a", family: $0), space.key("z", family: $0)] }

    override func start() {
        space.repeating { [self] in if pushes.count < Self.numbersMax { try push($0, $1) } }
        space.repeating { [self] in try watch($0, $1) }
        space.repeating { [self] program, connection in
            let keys = [program.random.pick(lists), program.random.pick(lists)]
            _ = try connection.send(Request(.transaction, keys: keys, keys.map { ["PERSIST", $0] }))
        }
    }

    private func push(_ program: Program, _ connection: ClientConnection) throws {
        let first = pushes.count
        let keys = (0..<program.random.pick([2, 6, 12, 12, 70])).map { _ in program.random.pick(lists) }
        pushes += keys.map { ($0, .unknown) }
        var requests = zip(first..., keys).map { Request(["RPUSH", $1, "\($0)"]) }
        // A command that fails must not affect the others in its entry.
        let text = space.key("text")
        requests.insert(contentsOf: [Request(["SET", text, "x"]), Request(["INCR", text]).expecting("not an integer")], at: 1)
        var responses = try connection.send(requests)
        try program.expect(!responses[1].isDone || !responses[2].isDone, "shares: INCR takes the text of \(text) for a number")
        responses.removeSubrange(1...2)
        var lengths: [String: Int] = [:]
        for (number, response) in zip(first..., responses) {
            pushes[number].fate = response.fate
            guard response.isDone, let length = response.value.number else { continue }
            let before = lengths.updateValue(length, forKey: pushes[number].key) ?? 0
            try program.expect(length > before, "shares: \(pushes[number].key) has \(length) elements after \(before)")
        }
    }

    /// Checks that `WATCH` notices a key that is set and removed within one entry, and so is absent both before and after it.
    private func watch(_ program: Program, _ connection: ClientConnection) throws {
        defer { connection.close() }
        let key = space.newKey("watched")
        guard try connection.send(Request(["WATCH", key])).isDone else { return }
        let changes = try space.connection(program).send([Request(["SET", key, "1"]), Request(["SET", key, "2", "PXAT", "1"])])
        guard changes[0].isDone else { return }
        let response = try connection.send(Request(["DEL", key], .transaction), mayConnect: false)
        try program.expect(!response.isDone, "shares: a transaction has missed that \(key) was set and removed")
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        let connection = space.connection(program, at: node)
        for key in Set(pushes.map(\.key)).sorted() {
            let found = try connection.insist(Request(["LRANGE", key, "0", "-1"])).value.words.compactMap { Int($0) }
            let acknowledged = pushes.indices.filter { pushes[$0] == (key, .done) }
            let isRight = Set(found).count == found.count && found.filter { pushes[$0].fate != .unknown } == acknowledged
            try program.expect(isRight, "shares: \(key) has \(found), and \(acknowledged) were acknowledged")
        }
    }
}
