import DecreeRESP
import DecreeVirtualWorld

/// An owner sends commands that take many steps. Each adds or removes whole blocks of elements, so other clients that read and write the
/// same keys meanwhile must never see a part of a block. The owner checks each reply, and the audit checks what is left.
final class BulkWorkload: NodeWorkload {
    /// The keys of the latest rounds.
    private var watched: [(key: String, kind: BulkKind)] = []
    /// The last steps of the rounds that were carried out completely.
    private var finished: [BulkStep] = []

    /// The key of a copy, and a marker key that the same pipeline writes after it.
    private var marked: (key: String, mark: String)?
    /// The copies that were made, and those that `KEYS` did not find after their marker was visible.
    private var kept: [String] = []
    private var unlisted: [String] = []

    private var blocks: Blocks { Blocks(size: [6, 12, 30][variant % 3]) }

    override func start() {
        space.repeating { [self] program, connection in try playRound(program, connection) }
        space.repeating(count: 2) { [self] program, connection in
            for _ in 0..<4 where !watched.isEmpty { try look(program, connection) }
        }
    }

    private func playRound(_ program: Program, _ connection: ClientConnection) throws {
        let one = space.newKey("one")
        let other = space.newKey("other")
        let kind = program.random.pick(BulkKind.allCases)
        watched = watched.suffix(2) + [(one, kind), (other, kind)]
        var steps = kind.steps(one, other, blocks)
        // Once the key may expire at any moment, only the other clients can check anything.
        let expires = program.random.isTrue(perMille: 200)
        if expires { steps.insert(BulkStep(["PEXPIRE", one, "\(1 + program.random.below(200))"], nil), at: 1) }
        while !steps.isEmpty {
            let sent = Array(steps.prefix(program.random.pick([1, 1, 3, 20])))
            steps.removeFirst(sent.count)
            let responses = try connection.send(sent.map { request($0, key: one, program) })
            for (step, response) in zip(sent, responses) {
                guard response.isDone else { return }
                if !expires { try check(step, response, program) }
            }
            if steps.isEmpty, !expires, finished.count < 20 { finished += sent.suffix(1) }
        }
        guard kind != .strings else { return }
        try sortByPattern(program, connection)
        try restore(one, as: other, program, connection)
        if !expires { try copyAndMark(one, program, connection) }
    }

    private func request(_ step: BulkStep, key: String, _ program: Program) -> Request {
        let isPlain = step.commands.count == 1 && program.random.isTrue(perMille: 500)
        return Request(isPlain ? .plain : space.run.way(program, commandCount: step.commands.count), keys: [key], step.commands)
            .expecting("NOGROUP", "requires the key to exist", "no such key", "index out of range", "over the limit")
    }

    private func check(_ step: BulkStep, _ response: Response, _ program: Program) throws {
        guard let expected: [String] = step.reply, let words: [String] = response.values.last?.words else { return }
        try program.expect(words.sorted() == expected.sorted(), "steps: \(step.commands[0].prefix(4)) gives \(words), and not \(expected)")
    }

    /// Sorts by a pattern in a transaction. A pattern may name any key, so the leader times the transaction under a claim on all keys.
    private func sortByPattern(_ program: Program, _ connection: ClientConnection) throws {
        let key = space.newKey("sorted")
        let names = blocks[0..<2]
        guard try connection.send(Request(["MSET"] + names.flatMap { [key + ":" + $0, "-" + $0] })).isDone else { return }
        let commands = [["RPUSH", key] + names, ["SORT", key, "BY", key + ":*"], ["DEL", key]]
        let response = try connection.send(Request(.transaction, keys: [key], commands))
        guard response.isDone else { return }
        let sorted = response.values[1].words
        try program.expect(sorted == names.reversed(), "steps: a transaction sorts \(key) by its weights as \(sorted)")
    }

    private func restore(_ source: String, as target: String, _ program: Program, _ connection: ClientConnection) throws {
        guard case .bulk(let dump) = try connection.send(Request(["DUMP", source])).value else { return }
        var request = Request(["RESTORE", target, "0", Request.payloadWord, "REPLACE"])
        request.payload = dump
        _ = try connection.send(request)
    }

    private func look(_ program: Program, _ connection: ClientConnection) throws {
        let (key, kind): (String, BulkKind) = program.random.pick(watched)
        let length = kind.length(key, blocks)
        let sizes: [Int]
        switch program.random.below(5) {
        case 4: return try checkOrder(program, connection)
        case 0:
            let local = ClientConnection(program, database: space.database, readsLocally: true)
            sizes = try local.send(Request(length)).values.compactMap(\.number)
        case 1: sizes = try connection.send(Request(kind.listing(key, blocks), space.run.way(program))).values.map(kind.size(ofListing:))
        case 2:
            guard let (add, remove) = kind.visit(key) else { return }
            let visit = Request(space.run.way(program, commandCount: 3), keys: [key], [add, length, remove])
            sizes = try connection.send(visit).values.dropFirst().prefix(1).compactMap(\.number).map { $0 - 1 }
        default: sizes = try connection.send(Request(length, space.run.way(program))).values.compactMap(\.number)
        }
        try program.expect(
            sizes.allSatisfy { $0.isMultiple(of: blocks.size) },
            "steps: \(key) changes by \(blocks.size) elements at once, and has \(sizes)")
    }

    /// Checks that a client that has seen a pipeline's last write also finds the key that an earlier write created.
    private func checkOrder(_ program: Program, _ connection: ClientConnection) throws {
        guard let (key, mark) = marked, try connection.send(Request(["GET", mark])).value.text != nil else { return }
        let listed = try connection.send(Request(keyless: ["KEYS", key]))
        // An earlier command of a pipeline may be refused, and a later one carried out.
        guard listed.isDone, listed.value.words.isEmpty else { return }
        unlisted.append(key)
    }

    private func copyAndMark(_ source: String, _ program: Program, _ connection: ClientConnection) throws {
        let key = space.newKey("kept")
        let mark = space.newKey("mark")
        marked = (key, mark)
        let responses = try connection.send([Request(["COPY", source, key]), Request(["SET", mark, "1"])])
        if responses[0].value.number == 1 { kept.append(key) }
        try program.expect(!kept.contains(where: unlisted.contains), "steps: KEYS lacks one of \(unlisted), after a later write was seen")
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        let connection = space.connection(program, at: node)
        for step in finished { try check(step, connection.insist(Request(step.commands[0])), program) }
    }
}
