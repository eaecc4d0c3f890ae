import DecreeCheckers
import DecreeCommands
import DecreeLinearizability
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeSharding

/// One `SCAN` through all shards, page by page, at one node. A key that existed before its start and is never deleted must be returned
/// once. Keys come in the order of their shards. A key that moves to another shard may come twice.
final class Scan {
    private unowned let simulation: Simulation
    private let node: SimulatedNode
    private let process: UInt64
    private let pageSize: Int
    private let startedAt: Instant
    /// Keys that have to appear: they were written and acknowledged before the scan, and no client deletes them.
    private let due: [String]
    private var found: [String] = []
    private var ordinal = 0

    init?(_ simulation: Simulation, pageSize: Int, at node: SimulatedNode) {
        guard let process = node.process else { return nil }
        self.simulation = simulation
        self.node = node
        self.process = process.number
        self.pageSize = pageSize
        startedAt = simulation.now
        var due: Set<String> = []
        for call in simulation.calls where call.isAcknowledged {
            switch call.input {
            case .increment, .append: due.insert(call.key)
            default: break
            }
        }
        self.due = due.sorted()
    }

    func next(from cursor: UInt64 = 0) {
        guard let process = node.activeProcess, process.number == self.process, let router = process.router else { return }
        process.perform { [self, unowned process] in
            router.execute(.scan(cursor: cursor, count: pageSize, pattern: nil, isLocal: false)) { [self] reply in
                if process.isOver { return simulation.fail("answers: a page of SCAN is answered by a process that has ended") }
                simulation.tally(reply, "SCAN", isLocal: false)
                // Ask for the next page, or try again, at a later moment than the answer.
                if case .outcome(.page(let next, let keys)) = reply { simulation.after(.milliseconds(1)) { [self] in take(keys, next) } }
            }
        }
    }

    private func take(_ keys: [[UInt8]], _ next: UInt64) {
        for key in keys {
            let text = String(decoding: key, as: UTF8.self)
            guard let owner = simulation.cluster.ordinal(owning: key), owner >= ordinal || simulation.options.movesKeys else {
                return simulation.fail("scan: \(text) comes after keys of shard \(ordinal + 1)")
            }
            ordinal = owner
            found.append(text)
        }
        if next != 0 { return self.next(from: next) }
        // A page may be stale if a lease can't be trusted.
        if simulation.mayUseLeases, startedAt < simulation.clocksKeptBoundSince { return }
        for key in due {
            let count = found.count { $0 == key }
            if count != 1, count == 0 || !simulation.options.movesKeys {
                simulation.fail("scan: \(key) was there all the time, and comes \(count) times (\(node.id))")
            }
        }
    }
}
