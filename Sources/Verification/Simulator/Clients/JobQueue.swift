import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState

/// A list from which blocked clients take jobs, as with `BLPOP`. Each job must be taken once.
final class JobQueue {
    private enum Fate { case open, there, refused }

    private unowned let simulation: Simulation
    private let key: [UInt8]
    private var pushed: [String: Fate] = [:]
    private var taken: [String] = []
    /// Pops whose outcome is unknown.
    private var openCount = 0

    init(_ simulation: Simulation, ofShard ordinal: Int) {
        self.simulation = simulation
        key = [UInt8]("\(simulation.letter(ofShard: ordinal)):queue".utf8)
    }

    func push(_ job: String, at node: SimulatedNode) {
        pushed[job] = .open
        let isSent = send(Command("RPUSH", key, job), at: node) { [self] reply in
            switch reply {
            case .outcome(.integer): pushed[job] = .there
            case .failed(let failure) where !failure.isDefinitelyNotApplied: break
            case .failed: pushed[job] = .refused
            case .outcome: simulation.fail("queue: a push is answered \(reply)")
            }
        }
        if !isSent { pushed[job] = .refused }
    }

    func take(at node: SimulatedNode) {
        let wait = AwaitElements(keys: [key], arrival: simulation.now.nanoseconds / 1_000, awaited: .elements(.list))
        _ = send(.query(.read(wait)), at: node) { [self] reply in
            // The answer takes a while to reach the client.
            if reply == .outcome(.integer(1)) { simulation.after(.milliseconds(1)) { [self] in pop(at: node) } }
        }
    }

    private func pop(at node: SimulatedNode) {
        openCount += 1
        let isSent = send(Command("LPOP", key), at: node) { [self] reply in
            switch reply {
            case .outcome(.items(let parts)):
                openCount -= 1
                if parts.count == 2, case .values(let jobs) = parts[1] { taken += jobs.map { String(decoding: $0 ?? [], as: UTF8.self) } }
            case .failed(let failure): if failure.isDefinitelyNotApplied { openCount -= 1 }
            case .outcome: simulation.fail("queue: a pop is answered \(reply)")
            }
        }
        if !isSent { openCount -= 1 }
    }

    private func send(_ command: Command, at node: SimulatedNode, then: @escaping (ServiceReply) -> Void) -> Bool {
        guard let process = node.activeProcess, let router = process.router else { return false }
        process.perform { router.execute(.command(command)) { then($0) } }
        return true
    }

    /// Checks that each job was taken once or is still in the list. A job may be missing only if a client that got no answer took it.
    func problems(_ table: ReferenceTable?) -> [String] {
        guard let table, case .query(let range) = Command("LRANGE", key, "0", "-1"), case .values(let left)? = try? table.answer(range)
        else {
            return ["queue: the list can't be read"]
        }
        var counts: [String: Int] = [:]
        for job in taken + left.map({ String(decoding: $0 ?? [], as: UTF8.self) }) { counts[job, default: 0] += 1 }
        var problems = counts.filter { $0.value > 1 }.map { "queue: \($0.key) is there \($0.value) times" }
        problems += counts.keys.filter { pushed[$0] == .refused || pushed[$0] == nil }.map { "queue: \($0) was refused, and is there" }
        let missing = pushed.filter { $0.value == .there && counts[$0.key] == nil }
        if missing.count > openCount { problems.append("queue: \(missing.count) jobs are missing, and \(openCount) takers know nothing") }
        return problems.sorted()
    }
}
