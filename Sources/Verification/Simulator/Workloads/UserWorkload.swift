import DecreePaxos
import DecreeVirtualWorld

/// A user has access to some keys. It must not reach any other key in any way, and must get nothing from a key to which it lost access
/// while it was blocked.
final class UserWorkload: NodeWorkload {
    private let login = ["limited", "password"]

    static let defaultUser = "user default on nopass ~* &* +@all"

    override func start() {
        for node in space.run.simulation.nodes { grant(["open*", "queue*"], at: node) }
        space.repeating { [self] program, _ in
            let connection = ClientConnection(program, database: space.database, login: login)
            if program.random.isTrue(perMille: 250) { try loseRight(program, connection) } else { try reach(program, connection) }
        }
    }

    private func grant(_ patterns: [String], at node: SimulatedNode) {
        let keys = patterns.map { "~" + space.key($0) }.joined(separator: " ")
        node.usersText = "\(Self.defaultUser)\nuser \(login[0]) on >\(login[1]) \(keys) +@all"
        space.run.simulation.after(.zero) { node.process?.perform { node.process?.front.useUsers() } }
    }

    private func reach(_ program: Program, _ connection: ClientConnection) throws {
        let open = space.key("open")
        let secret = space.key("secret")
        let command = program.random.pick([
            ["SET", secret, "1"], ["RPUSH", secret, "1"], ["COPY", open, secret], ["PFADD", secret, "1"], ["GET", secret],
            ["DUMP", secret],
        ])
        let forbidden = Request(space.run.way(program), keys: [open], [command]).expecting("NOPERM", "No permissions")
        let responses = try connection.send([Request(["INCR", open], space.run.way(program)), forbidden])
        try program.expect(!responses[1].isDone, "rights: \(login[0]) has carried out \(command) as \(forbidden.way)")
    }

    private func loseRight(_ program: Program, _ connection: ClientConnection) throws {
        guard try connection.send(Request(keyless: ["PING"])).isDone, let node = connection.node else { return }
        let key = space.newKey("queue")
        var isOver = false
        space.run.startClient("revoker") { [self] revoker in
            try revoker.sleep(milliseconds: 50...200)
            grant(["open*"], at: node)
            // A paused process reloads its users once it resumes.
            try revoker.sleep(.milliseconds(1))
            try revoker.sleep { node.process?.isPaused != true }
            _ = try space.connection(revoker).send(
                Request(.transaction, keys: [key], [["RPUSH", key, "hidden"], ["PEXPIRE", key, "1000"]]))
            isOver = true
        }
        let response = try connection.send(Request(["BLPOP", key, "0.6"]).expecting("NOPERM"))
        try program.expect(
            response.value.words.isEmpty, "rights: \(login[0]) has lost the right to \(key), and gets \(response.value.words)")
        try program.sleep { isOver }
        grant(["open*", "queue*"], at: node)
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        let count = try space.connection(program, at: node).insist(Request(["EXISTS", space.key("secret")])).value.number
        try program.expect(count == 0, "rights: \(login[0]) has written \(space.key("secret"))")
    }
}
