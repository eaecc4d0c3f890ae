import DecreeRESP

/// Scripts read a key of another family than the key that they declare. They run across shards once the families are in different shards.
/// That must not change where the node looks for the declared key.
final class StrayWorkload: NodeWorkload {
    private var keys: [String] = []

    override func start() {
        space.repeating { [self] program, connection in
            while keys.count < space.run.plan.familyCount {
                let key = space.key("anchor", family: keys.count)
                try connection.insist(Request(["SET", key, key]))
                keys.append(key)
            }
            let pair = keys.shuffled(using: &program.random)
            let stray = stray(from: pair[0], to: pair[1])
            for (key, response) in zip([pair[1], pair[0]], try connection.send([stray, Request(["GET", pair[0]])])) where response.isDone {
                try check(response, key, program)
            }
        }
    }

    private func stray(from named: String, to used: String) -> Request {
        Request(.crossShardScript, keys: [named], [["GET", used]])
    }

    private func check(_ response: Response, _ key: String, _ program: Program) throws {
        try program.expect(response.value.text == key, "reachability: \(key) was written, and is read as \(response.value.words)")
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        let connection = space.connection(program, at: node)
        for key in keys { try check(connection.insist(Request(["GET", key])), key, program) }
        // These must eventually succeed: no error may tell the client to retry forever.
        for (named, used) in zip(keys, keys.dropFirst()) { try connection.insist(stray(from: named, to: used)) }
    }
}
