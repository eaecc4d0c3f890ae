import DecreeReplica
import DecreeShardState
import DequeModule
import NIOCore
import Synchronization

/// The thread pool for one event loop's cross-shard commands. Each thread spends most of its time waiting for other nodes.
final class CrossShardThreads: CrossShardPort {
    private static let countMax: Int = 32

    private let engine: ScriptEngine
    private let eventLoop: any EventLoop
    private var idle: [any ScriptThread] = []
    private var count: Int = 0
    private var waiting: Deque<(any ScriptThread) -> Void> = []

    init(_ engine: ScriptEngine, on eventLoop: any EventLoop) {
        self.engine = engine
        self.eventLoop = eventLoop
    }

    var runHistory: ScriptHistory { engine.history }
    var scriptKillCallCount: Int { engine.killCount.load(ordering: .relaxed) }

    func run(_ command: Command, rows: any ProcedureRows, killCalls: Int, completion: @escaping (CrossShardResult?) -> Void) {
        waiting.append { [self] thread in
            engine.run(command, rows, killCalls: killCalls, on: eventLoop, thread).assumeIsolated().whenSuccess {
                [self] result in
                idle.append(thread)
                startNext()
                completion(result)
            }
        }
        startNext()
    }

    private func startNext() {
        if idle.isEmpty, count < Self.countMax {
            count += 1
            idle.append(engine.makeThread())
        }
        guard !waiting.isEmpty, let thread = idle.popLast() else { return }
        waiting.removeFirst()(thread)
    }
}
