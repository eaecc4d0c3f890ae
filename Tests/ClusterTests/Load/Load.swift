import DecreeLinearizability
import DecreeProcesses
import DecreeRESP
import DecreeRandomness
import Synchronization

/// Clients of all nodes. Each client is a thread that sends a request, waits for the answer, and records it.
final class Load: Sendable {
    struct Record: Sendable {
        let target: Workload.Target
        let call: KeyModel.Call
    }

    typealias Connect = @Sendable (SocketAddress, _ seconds: Double) throws -> RESPClient

    private struct Shared {
        var records: [Record] = []
        var unexpected: [String] = []
    }

    /// How long clients wait for an answer. A node answers sooner, if only to say that the outcome is unknown.
    private static let answerSeconds = 8.0

    let connect: Connect
    private let shared = Mutex<Shared>(Shared())
    private let isStopping = Atomic(false)
    /// For each shard, the number of acknowledged requests.
    private let acknowledgedCounts = Mutex<[String: Int]>([:])
    private let nextProcess = Atomic(0)
    private let workers = Mutex<[Worker]>([])

    init(_ cluster: Cluster, clientsPerNode: Int, seed: UInt64, connect: @escaping Connect = { try RESPClient($0, seconds: $1) }) {
        self.connect = connect
        let started = cluster.nodes.flatMap { node in
            (0..<clientsPerNode).map { index in
                let name = "\(node.name).\(index)"
                let generator = SplitMix64(seed: seed &+ UInt64(cluster.nodes.firstIndex(of: node)! * 1_000 + index))
                let workload = Workload(client: name, generator: generator)
                return Worker(name) { [self] in run(workload, node.client) }
            }
        }
        workers.withLock { $0 = started }
    }

    /// The number of requests that have been answered so far.
    var acknowledged: Int { acknowledgedCounts.withLock { $0.values.reduce(0, +) } }

    /// Waits until `count` more requests of each shard have been answered. Returns false if that takes longer than `seconds`.
    func waitForProgress(_ count: Int, seconds: Double) -> Bool {
        let before = acknowledgedCounts.withLock { $0 }
        return Deadline(seconds).wait(pollMilliseconds: 5) {
            let now = acknowledgedCounts.withLock { $0 }
            return Workload.shards.allSatisfy { now[$0, default: 0] >= before[$0, default: 0] + count }
        }
    }

    /// Stops all clients after their current requests.
    func stop() {
        isStopping.store(true, ordering: .relaxed)
        for worker in workers.withLock({ $0 }) { worker.join() }
    }

    /// The recorded calls. Complete only after `stop`.
    var records: [Record] { shared.withLock { $0.records } }
    var unexpected: [String] { shared.withLock { $0.unexpected } }

    private func run(_ first: Workload, _ address: SocketAddress) {
        var workload = first
        while !isStopping.load(ordering: .relaxed) {
            guard let client = try? connect(address, Self.answerSeconds) else {
                pause(milliseconds: 20)
                continue
            }
            // Each connection is a new process in the history, because a client does not know the outcome of its last call on a broken
            // connection.
            let process = nextProcess.add(1, ordering: .relaxed).newValue
            var isUsable = true
            while isUsable && !isStopping.load(ordering: .relaxed) {
                isUsable = ask(workload.next(), client, &workload, process)
            }
        }
    }

    /// Sends a request and records its outcome. Returns false if the outcome is unknown.
    private func ask(_ request: Workload.Request, _ client: RESPClient, _ workload: inout Workload, _ process: Int) -> Bool {
        let invoked = monotonicNanoseconds()
        let answer: Answer
        do {
            answer = Answer(try client.ask(request.words), to: request)
        } catch {
            answer = .unknown
        }
        record(request, answer, process, invoked)
        switch answer {
        case .result(let result):
            workload.saw(request, result)
            return true
        case .refused:
            // An immediate retry would only fill the log.
            pause(milliseconds: 5)
            return true
        case .unknown, .unexpected:
            return false
        }
    }

    private func record(_ request: Workload.Request, _ answer: Answer, _ process: Int, _ invoked: UInt64) {
        let outcome: KeyModel.Call.Outcome
        switch answer {
        case .refused: return
        case .result(let result):
            outcome = .returned(result, at: monotonicNanoseconds())
            acknowledgedCounts.withLock { $0[request.target.shard, default: 0] += 1 }
        case .unknown, .unexpected: outcome = .unknown
        }
        let call = KeyModel.Call(process: process, input: request.input, invoked: invoked, outcome: outcome)
        shared.withLock { shared in
            shared.records.append(Record(target: request.target, call: call))
            if case .unexpected(let text) = answer { shared.unexpected.append("\(request.words): \(text)") }
        }
    }
}
