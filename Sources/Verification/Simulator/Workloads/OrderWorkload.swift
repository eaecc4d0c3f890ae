import DecreeVirtualWorld

/// Commands of a pipeline that share a shard but no key keep their order, even if they also use other shards.
///
/// A writer sends a pipeline whose steps each create a key in one family. A reader must never find one of these keys without those of the
/// earlier steps. A second writer increments a counter there, which must never decrease within a pipeline of reads.
final class OrderWorkload: NodeWorkload {
    /// The keys of the pipeline in flight.
    private var marks: [String] = []
    /// For each read: which of `marks` existed.
    private var sightings: [[Bool]] = []
    private var counter: String { space.key("counter") }

    override func start() {
        space.repeating { [self] in try write($0, $1) }
        space.repeating { [self] program, connection in
            for _ in 0..<8 where !marks.isEmpty {
                let keys = marks
                let response = try connection.send(Request(.transaction, keys: keys, keys.map { ["EXISTS", $0] }))
                if response.isDone, keys == marks { sightings.append(response.values.map { $0.number == 1 }) }
                try program.sleep(milliseconds: 1...10)
            }
        }
        space.repeating { [self] _, connection in _ = try connection.send(Request(["INCR", counter])) }
        space.repeating { [self] in try read($0, $1) }
    }

    private func anyKey(_ program: Program) -> String {
        space.key(space.run.newTag("o"), family: program.random.below(space.run.plan.familyCount))
    }

    private func write(_ program: Program, _ connection: ClientConnection) throws {
        let keys = (0..<4).map { _ in space.newKey("m") }
        let steps: [Request] = keys.map { mark in
            let other = anyKey(program)
            // MSETNX reads before it writes, and so takes longer than MSET.
            return Request(.plain, keys: [other, mark], [[program.random.pick(["MSET", "MSET", "MSETNX"]), other, "1", mark, "1"]])
        }
        marks = keys
        let responses = try connection.send(steps)
        marks = []
        for sighting in exchange(&sightings, with: []) {
            let done = zip(sighting, responses).filter(\.1.isDone).map(\.0)
            try program.expect(!done.drop { $0 }.contains(true), "order: a pipeline makes \(keys), and a reader finds \(sighting)")
        }
        _ = try connection.send(Request(.plain, keys: steps.flatMap(\.keys), [["DEL"] + steps.flatMap(\.keys)]))
    }

    private func read(_ program: Program, _ connection: ClientConnection) throws {
        let reads: [Request] = (0..<4).map { _ in
            let keys = program.random.isTrue(perMille: 600) ? [counter, anyKey(program)] : [counter]
            return Request(.plain, keys: keys, [["MGET"] + keys])
        }
        let counts = try connection.send(reads).filter(\.isDone).map { $0.value.words.first.flatMap { Int($0) } ?? 0 }
        try program.expect(counts == counts.sorted(), "order: a pipeline reads the rising \(counter) as \(counts)")
    }
}
