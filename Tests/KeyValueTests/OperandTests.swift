import KeyValue
import Randomness
import Testing

/// A command that was chosen is carried out by every replica, and again by each one that starts. So no operands may stop a replica, whoever wrote them.
@Suite struct OperandTests {
    private static let extremes: [Int64] = [
        .min, -.max / 2, -4_097, -1, 0, 1, 4_097, 1 << 32, .max / 10 + 1, .max / 2 + 1, .max, Score(.infinity).operand,
        Int64(bitPattern: Double.nan.bitPattern),
    ]
    private static let items = ["", "a", "b", "1", "9223372036854775807", "1e300", "group", "ada", "*", "hash->*", "#"].map(bytes)

    private func pick<Value>(_ values: [Value], _ random: inout SplitMix64) -> Value { values[random.number(below: values.count)] }

    private func fill(_ shard: inout Shard, for example: CollectionCommand) throws {
        func make(_ operation: CollectionCommand.Operation, _ key: String, _ numbers: [Int64], _ items: [String]) throws {
            _ = try shard.run(.collection(CollectionCommand(operation, [bytes(key)], numbers: numbers, items: items.map(bytes))))
        }
        _ = try shard.run(.set("string", "text"))
        try make(.hashSet, "hash", [0], ["a", "1", "b", "text"])
        try make(.setAdd, "set", [], ["a", "b", "1"])
        // Enough for an index of the ranks.
        if example.keys.contains(bytes("sorted")) {
            try make(.sortedAdd, "sorted", [0] + (0..<200).map { Score(Double($0)).operand }, (0..<200).map { "\($0)" })
        }
        try make(.listPush, "list", [1, 0], ["a", "b", "a", "1"])
        for _ in 0..<3 { try make(.streamAdd, "stream", [0, 0, 0, 0], ["a", "b"]) }
        try make(.groupCreate, "stream", [0, 0, 0, 0], ["group"])
        _ = try shard.run(
            .collection(CollectionCommand(.groupRead, [bytes("stream")], numbers: [2, 0, -1, -1], items: ["group", "ada"].map(bytes))))
    }

    /// What the gateway might send.
    private func example(_ operation: CollectionCommand.Operation) -> CollectionCommand {
        func on(_ keys: String..., numbers: [Int64] = [1, 0, 1, 0], items: String...) -> CollectionCommand {
            CollectionCommand(operation, keys.map(bytes), numbers: numbers, items: items.map(bytes))
        }
        let scores = SortedSetRange(.scores(.with(Score(5)), .with(Score(1_000))), offset: 1, count: 2).numbers
        switch operation {
        case .count, .size, .leaveTurn: return on("set", numbers: [2])
        case .scan: return on("hash", numbers: [1, 0, 10, 0])
        case .random: return on("hash", numbers: [1, 7, 2, 1, 0])
        case .sort: return on("list", numbers: [0, 1, 0, 2, 0], items: "hash->*", "#")
        case .sortInto: return on("none", "list", numbers: [0, 1, 0, 2, 0], items: "")
        case .awaitTurn: return on("stream", numbers: [1, 5, 0, 0])
        case .encoding: return on("list", numbers: [0, 9, 9, 9, 9, 9, 9, 9, -2])
        case .sortedRange, .sortedCount, .sortedRemoveRange: return on("sorted", numbers: scores)
        case .sortedRangeInto: return on("none", "sorted", numbers: scores)
        case .setCombine, .sortedCombine: return on("set", "set", items: "a")
        case .setCombineInto, .sortedCombineInto: return on("none", "set", "set")
        case .setMove: return on("set", "none", items: "a")
        case .listMove: return on("list", "none")
        case .streamRange: return on("stream", numbers: [0, 0, -1, -1, 0, -1])
        case .groupRead: return on("stream", numbers: [2, 0, -1, -1], items: "group", "ada")
        case .groupReadAgain: return on("stream", numbers: [2, 0, 0, 0], items: "group", "ada")
        case .groupPending: return on("stream", numbers: [0, 0, -1, -1, 2, 0], items: "group")
        case .groupClaim: return on("stream", numbers: [0, 0, 1, 1, 3, 2, 5, 1, 0], items: "group", "bob")
        case .groupClaimNext: return on("stream", numbers: [0, 0, 0, 1, 0], items: "group", "bob")
        case .restore:
            let pending = WholeStream.Delivery(id: StreamID(1, 0), time: 1, count: 1)
            let consumer = WholeStream.Consumer(name: bytes("ada"), seenAt: 1, activeAt: 1, pendingCount: 1, pending: [pending])
            let group = WholeStream.Group(name: bytes("group"), last: StreamID(1, 0), readCount: 1, lag: 0, consumers: [consumer])
            let entries = [WholeStream.Entry(id: StreamID(1, 0), fields: ["a", "b"].map(bytes))]
            let stream = WholeStream(last: StreamID(1, 0), removed: .zero, addedCount: 1, entries: entries, groups: [group])
            return CollectionCommand(
                .restore, [bytes("stream")], numbers: [0, 0, 1, Int64(Collection.Kind.stream.rawValue)] + stream.numbers,
                items: stream.items)
        default: break
        }
        switch operation.rawValue {
        case ..<30: return on("hash", items: "a", "1")
        case ..<50: return on("set", items: "a", "c")
        case ..<70: return on("sorted", items: "7", "8")
        case ..<90: return on("list", items: "a", "b")
        default: return on("stream", numbers: [0, 0, 0, 0, 0, 0, 0], items: "group", "ada")
        }
    }

    private func run(_ command: CollectionCommand, on shard: inout Shard) throws {
        if command.operation.isQuery {
            _ = try shard.table.answer(.collection(command))
        } else {
            _ = try shard.run(.collection(command), at: 1)
        }
    }

    @Test(arguments: CollectionCommand.Operation.allCases) func anyOperandsAreAnswered(_ operation: CollectionCommand.Operation) throws {
        var random = SplitMix64(seed: UInt64(operation.rawValue))
        var shard = try Shard()
        let example = example(operation)
        try fill(&shard, for: example)
        for place in example.numbers.indices {
            for extreme in Self.extremes {
                if !operation.isQuery {
                    try shard.run(.deleteAll)
                    try fill(&shard, for: example)
                }
                var numbers = example.numbers
                numbers[place] = extreme
                try run(CollectionCommand(operation, example.keys, numbers: numbers, items: example.items), on: &shard)
                // What that has left is a collection like any other.
                try run(example, on: &shard)
            }
        }
        for _ in 0..<100 {
            let numbers = (0..<random.number(below: 10)).map { _ in pick(Self.extremes, &random) }
            let items = (0..<random.number(below: 5)).map { _ in pick(Self.items, &random) }
            try run(CollectionCommand(operation, example.keys, numbers: numbers, items: items), on: &shard)
        }
        #expect(try shard.run(.set("string", "text")) == .set(isApplied: true, previous: nil))
    }
}
