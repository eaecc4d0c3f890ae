import DecreeRESP
import DecreeVirtualWorld

/// A client sends a cross-shard write, directly followed by a read or a write of one of its keys. Neither may overtake the first, and
/// `KEYS` must list the keys as soon as the write is answered.
final class PipelineWorkload: NodeWorkload {
    override func start() {
        space.repeating { [self] program, connection in
            let first = space.run.newTag("p")
            let second = space.run.newTag("p")
            let families = Array((0..<space.run.plan.familyCount).shuffled(using: &program.random).prefix(2))
            let keys = families.map { space.key(first, family: $0) }
            let write = Request(
                program.random.pick([.transaction, .crossShardScript]), keys: keys, keys.map { ["SET", $0, first] })
            if program.random.isTrue(perMille: 300) { return try list(keys, after: write, program, connection) }
            let key = program.random.pick(keys)
            let later = program.random.isTrue(perMille: 500) ? [Request(["SET", key, second])] : []
            let responses = try connection.send([write] + later + [Request(["GET", key])])
            guard responses.allSatisfy(\.isDone) else { return }
            let found = responses.last?.value.text
            let expected = later.isEmpty ? first : second
            try program.expect(found == expected, "pipelines: \(key) is read as \(found ?? "absent") behind the write of \(expected)")
        }
    }

    private func list(_ keys: [String], after write: Request, _ program: Program, _ connection: ClientConnection) throws {
        guard try connection.send(write).isDone else { return }
        let listed = try connection.send(Request(keyless: ["KEYS", "?" + keys[0].dropFirst()]))
        try program.expect(!listed.isDone || Set(listed.value.words) == Set(keys), "listing: KEYS finds \(listed.value.words) of \(keys)")
    }
}
