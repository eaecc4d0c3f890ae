import DecreePaxos
import DecreeRESP

/// A client publishes ascending numbers between the writes of its pipelines: plainly, in transactions and in scripts. A subscriber at the
/// same node gets a plain message in its order with all others.
final class MessageWorkload: NodeWorkload {
    private var key: String { space.key("written") }
    /// By number.
    private var isPlain: [Bool] = []

    override func start() {
        let nodes = space.run.simulation.nodes
        let node = nodes[variant % nodes.count]
        space.run.startClient(space.name) { [self] in try publish($0, space.connection($0, at: node)) }
        space.run.startClient("subscriber") { [self] in try listen($0, space.connection($0, at: node)) }
    }

    private func publish(_ program: Program, _ connection: ClientConnection) throws {
        while try program.think() {
            let requests = (0..<3).flatMap { _ -> [Request] in
                let write = ["SET", key, "1"]
                let message = ["PUBLISH", space.name, "\(isPlain.count)"]
                let way = space.run.way(program)
                isPlain.append(way == .plain)
                return way == .plain ? [Request(write), Request(keyless: message)] : [Request(way, keys: [key], [write, message])]
            }
            _ = try connection.send(requests)
        }
    }

    private func listen(_ program: Program, _ connection: ClientConnection) throws {
        var highest = -1
        while try program.think() {
            guard try connection.send(Request(keyless: ["SUBSCRIBE", space.name])).isDone else { continue }
            while connection.isConnected, program.simulation.isUnderLoad {
                guard let number = try connection.message(within: .milliseconds(300))?.items.last?.number else { continue }
                try program.expect(
                    number > highest || !isPlain[number] && !isPlain[highest], "order: message \(number) comes after message \(highest)")
                highest = max(highest, number)
            }
        }
    }
}
