import DecreeReplica
import DecreeShardState
import DequeModule
import NIOCore
import Synchronization

/// The thread pool for one event loop's cross-shard commands. Each thread spends most of its time waiting for other nodes.
final class CrossShardThreadPool: CrossShardPort {
    private static let threadsMax: Int = 32

    private let engine: ScriptEngine
    private let eventLoop: any EventLoop
    private var idleThreads: [any ScriptThread] = []
    private var threadCount: Int = 0
    private var queuedJobs: Deque<(any ScriptThread) -> Void> = []

    init(_ engine: ScriptEngine, on eventLoop: any EventLoop) {
        self.engine = engine
        self.eventLoop = eventLoop
    }

    var runHistory: ScriptHistory { engine.history }
    var scriptKillCallCount: Int { engine.killCount.load(ordering: .relaxed) }

    func run(_ command: Command, rows: any CrossShardRowSource, killCalls: Int, completion: @escaping (CrossShardResult?) -> Void) {
        queuedJobs.append { [self] thread in
            engine.run(command, rows, killCalls: killCalls, on: eventLoop, thread).assumeIsolated().whenSuccess {
                [self] result in
                idleThreads.append(thread)
                startNextJob()
                completion(result)
            }
        }
        startNextJob()
    }

    private func startNextJob() {
        if idleThreads.isEmpty, threadCount < Self.threadsMax {
            threadCount += 1
            idleThreads.append(engine.makeThread())
        }
        guard !queuedJobs.isEmpty, let thread = idleThreads.popLast() else { return }
        queuedJobs.removeFirst()(thread)
    }
}
