import DecreeSharding
import DecreeVirtualWorld

/// A client writes keys of every family into a database of its own, flushes it, and checks that they are gone. The other workloads check
/// that their databases keep their keys.
final class FlushWorkload: NodeWorkload {
    private var flushed: [String] = []

    override init(_ space: Keyspace, variant: Int) {
        super.init(
            Keyspace(run: space.run, family: space.family, database: WorkloadKind.flushedDatabase, name: space.name), variant: variant)
    }

    override func start() {
        space.repeating { [self] program, connection in
            // Each flush restarts a merge, so a merge that takes longer than the pause between two flushes would never end
            // (docs/shards.md).
            if space.run.isMergeLate { try program.sleep { !space.run.isMergeLate || !program.simulation.isUnderLoad } }
            let keys = (0..<space.run.plan.familyCount).map { space.key(space.run.newTag("k"), family: $0) }
            let written = zip(keys, try connection.send(keys.map { Request(["SET", $0, "1"]) })).filter(\.1.isDone).map(\.0)
            let flusher = space.connection(program)
            guard try flush(flusher, program), !written.isEmpty else { return }
            flushed += written
            try check(
                connection.send(Request(["EXISTS"] + written)), "\(written), flushed at \(flusher.node?.description.name ?? "")", program)
        }
    }

    /// Flushes the database, and returns whether that succeeded. A split may happen between `MULTI` and `EXEC`.
    private func flush(_ connection: ClientConnection, _ program: Program) throws -> Bool {
        let flush = Request(keyless: ["FLUSHDB"])
        guard program.random.isTrue(perMille: 200) else {
            return try connection.send(flush).isDone
        }
        guard try connection.send([Request(keyless: ["MULTI"]), flush]).allSatisfy(\.isDone) else { return false }
        try program.sleep(milliseconds: 0...4_000)
        let response = try connection.send(Request(keyless: ["EXEC"]), mayConnect: false)
        return response.value.words == ["OK"]
    }

    private func check(_ response: Response, _ keys: String, _ program: Program) throws {
        try program.expect(response.value.number ?? 0 == 0, "flush: \(response.value.words) keys exist after FLUSHDB, of \(keys)")
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        guard !flushed.isEmpty else { return }
        try check(space.connection(program, at: node).insist(Request(["EXISTS"] + flushed.suffix(200))), "all", program)
    }
}
