import DecreeVirtualWorld

/// A client blocks on a key right after a write has made it a string. It must get an error, even if the shard has yet to apply that write.
final class WrongTypeWorkload: NodeWorkload {
    override func start() {
        space.repeating(count: 2) { [self] program, connection in
            func newKey() -> String { space.key(space.run.newTag("k"), family: program.random.below(space.run.plan.familyCount)) }
            let strings = [newKey(), newKey()]
            guard try connection.send(Request(.plain, keys: strings, [["MSET"] + strings.flatMap { [$0, "text"] }])).isDone else { return }
            if program.random.isTrue(perMille: 300) { connection.close() }
            let keys = program.random.pick([[strings[0]], [strings[0], newKey()], [newKey(), strings[0]]])
            let pop = [program.random.pick(["BLPOP", "BZPOPMAX"])] + keys + [program.random.pick(["0.001", "0.3", "5"])]
            let response = try connection.send(Request(.plain, keys: keys, [pop]).expecting("WRONGTYPE"))
            try program.expect(!response.isDone, "types: \(pop) gives no error, though \(strings[0]) is a string")
            _ = try connection.send(Request(.plain, keys: strings, [["DEL"] + strings]))
        }
    }
}
