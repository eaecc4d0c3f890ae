import DecreePaxos
import DecreeVirtualWorld

/// Runs clients that must be served: a refusal is a violation, and so is a long wait.
struct ProgressCheck {
    typealias Round = (Program, ClientConnection, _ number: Int) throws -> Void

    let director: Program
    let roundTrip: TimeSpan

    /// Draws the distance between the nodes, and waits until all shards serve.
    init(_ director: Program) throws {
        self.director = director
        let milliseconds: Int64 = [100, 60, 20, 2][Int(director.simulation.options.seed % 4)]
        roundTrip = .milliseconds(milliseconds)
        director.simulation.network.makeLinksSlow(100_000_000, delay: milliseconds * 500)
        try director.sleep(.milliseconds(3000))
        for node in nodes { try ClientConnection(director, at: node).insist(Request(keyless: ["MSET", "a", "1", "b", "1", "c", "1"])) }
        try director.sleep(.milliseconds(500))
    }

    var nodes: [SimulatedNode] { director.simulation.nodes }

    /// The time limit for a command that waits for no other.
    var promptly: TimeSpan { roundTrip * 4 + .milliseconds(250) }

    /// Starts clients at a node. Each repeats `round` until `end`, with a pause of 50 ms.
    func repeating(_ name: String, count: Int = 1, at node: SimulatedNode, until end: Instant, _ round: @escaping Round) {
        director.run.startClient(name, count: count) { program in
            let connection = ClientConnection(program, at: node)
            for number in 1... {
                guard program.now < end else { return }
                try round(program, connection, number)
                try program.sleep(.milliseconds(50))
            }
        }
    }
}

extension ClientConnection {
    /// Sends a pipeline whose requests all have to succeed, and returns their first values.
    @discardableResult func demand(_ requests: Request..., within limit: TimeSpan? = nil, by program: Program) throws -> [Int?] {
        try demand(requests, within: limit, by: program)
    }

    func demand(_ requests: [Request], within limit: TimeSpan?, by program: Program) throws -> [Int?] {
        let responses = try send(requests)
        for response in responses {
            try program.expect(response.isDone, "progress: a command gets \(response.error ?? "no answer")")
            let time = response.answeredAt - response.sentAt
            try program.expect(time <= limit ?? time, "progress: a command waits for others, \(Int(time.milliseconds)) ms")
        }
        return responses.map(\.value.number)
    }
}
