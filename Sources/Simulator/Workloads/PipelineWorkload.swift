import RESP

/// A client sends a write across shards, and right behind it a read or a write of one of its keys. Neither may pass the first.
final class PipelineWorkload: NodeWorkload {
    override func start() {
        space.repeating(needsNewestLevel: true) { [self] program, connection in
            let (first, second): (String, String) = (space.run.newTag("p"), space.run.newTag("p"))
            let families: [Int] = Array((0..<space.run.plan.familyCount).shuffled(using: &program.random).prefix(2))
            let keys: [String] = families.map { space.key(first, family: $0) }
            let write: Request = Request(
                program.random.pick([.transaction, .spanningScript]), keys: keys, keys.map { ["SET", $0, first] })
            let key: String = program.random.pick(keys)
            let later: [Request] = program.random.isTrue(perMille: 500) ? [Request(["SET", key, second])] : []
            let responses: [Response] = try connection.send([write] + later + [Request(["GET", key])])
            guard responses.allSatisfy(\.isDone) else { return }
            let (found, expected): (String?, String) = (responses.last?.value.text, later.isEmpty ? first : second)
            try program.expect(found == expected, "pipelines: \(key) is read as \(found ?? "absent") behind the write of \(expected)")
        }
    }
}
