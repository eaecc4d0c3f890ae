import DecreeVirtualWorld

/// A client watches a key, changes it over another connection, and then sends its transaction. The transaction must abort, even if the key
/// looks as it did before, or is in another shard.
final class WatchWorkload: NodeWorkload {
    /// The keys that those transactions would have written.
    private var markers: [String] = []

    override func start() {
        space.repeating(count: 2) { [self] program, connection in
            try watch(program, connection)
            // A failed attempt may leave the connection with a watched key.
            connection.close()
        }
    }

    private func watch(_ program: Program, _ connection: ClientConnection) throws {
        let key = space.newKey("watched")
        let other = space.connection(program)
        let changes: [[String]] = program.random.pick([
            [["SET", key, "1"]], [["SET", key, "1"], ["DEL", key]], [["SET", key, "1", "PX", "1"]], [["RPUSH", key, "1"], ["LPOP", key]],
            [["HSET", key, "f", "1"], ["HDEL", key, "f"]],
        ])
        if changes[0][0] == "SET", program.random.isTrue(perMille: 300) { _ = try other.send(Request(["SET", key, "1"])) }
        guard try connection.send(Request(["WATCH", key])).isDone else { return }
        for change in changes {
            guard try other.send(Request(change, space.run.way(program))).isDone else { return }
        }
        try program.sleep(milliseconds: 0...150)
        let family = program.random.isTrue(perMille: 300) ? program.random.below(space.run.plan.familyCount) : space.family
        let marker = space.key(space.run.newTag("marker"), family: family)
        let command = program.random.pick([["SET", marker, "1"], ["SET", marker, "1"], ["PFADD", marker, "1"]])
        var request = Request(command, command[0] == "SET" && program.random.isTrue(perMille: 500) ? .scriptInTransaction : .transaction)
        request.features = [.watch]

        markers.append(marker)
        let response = try connection.send(request, mayConnect: false)
        try program.expect(!response.isDone, "watch: \(changes) came after WATCH, and the transaction for \(marker) has happened")
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        guard !markers.isEmpty else { return }
        let count = try space.connection(program, at: node).insist(Request(["EXISTS"] + markers.suffix(200))).value.number
        try program.expect(count == 0, "watch: \(count ?? 0) transactions have happened although their watched keys had changed")
    }
}
