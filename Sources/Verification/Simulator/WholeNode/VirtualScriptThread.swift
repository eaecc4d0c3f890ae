import DecreePaxos
import DecreeScripting
import DecreeVirtualWorld
import NIOCore

/// A node's thread for scripts. Lua runs on a fiber. Virtual time passes before each read from another shard, and after the script's
/// end. So other entries are applied while a script runs.
final class VirtualScriptThread {
    private struct Job {
        /// Runs the job, and returns its completion for the event loop.
        let run: () -> () -> Void
        let cancel: () -> Void
    }

    private unowned let process: NodeProcess
    private var jobs: [Job] = []
    private var fiber: Fiber?
    private var isOver = false
    /// While this is true, the running script makes no progress, as if its thread were not scheduled.
    var isStalled = false
    /// How often a step takes longer than a commit.
    private let slowPerMille: Int

    init(_ process: NodeProcess) {
        self.process = process
        slowPerMille = process.simulation.options.scenario == .fairness ? 1000 : process.node.random.pick([20, 100, 300])
    }

    var isBusy: Bool { fiber != nil }

    /// Stops the thread. The running script gets no more rows, so that it ends.
    func end() {
        isOver = true
        fiber?.resume()
        fiber = nil
        for job in jobs { job.cancel() }
        jobs = []
    }

    fileprivate var now: NIODeadline { process.node.uptime }

    fileprivate func submit<Value: Sendable>(_ promise: EventLoopPromise<Value>, _ work: @escaping () -> Value) {
        let run = { () -> () -> Void in
            let value = work()
            return { promise.succeed(value) }
        }
        jobs.append(Job(run: run, cancel: { promise.fail(EventLoopError.shutdown) }))
        if isOver { end() } else { startNext() }
    }

    fileprivate func wait<Value>(_ ask: @escaping (@escaping (Value?) -> Void) -> Void) -> Value? {
        guard !isOver else { return nil }
        var answer: Value?
        afterStep { [weak self] in
            ask { value in
                answer = value
                self?.resumeSoon()
            }
        }
        fiber?.suspend()
        return isOver ? nil : answer
    }

    private func startNext() {
        guard fiber == nil, let job = jobs.first else { return }
        fiber = Fiber { [unowned self] in
            guard !isOver else { return }
            let finish = job.run()
            afterStep { [unowned self] in
                jobs.removeFirst()
                fiber = nil
                startNext()
                finish()
            }
        }
        resumeSoon()
    }

    private func resumeSoon() { after(process.node.random.span(5...50)) { [unowned self] in fiber?.resume() } }

    private func afterStep(_ body: @escaping () -> Void) {
        let isSlow = process.node.random.isTrue(perMille: slowPerMille)
        after(process.node.random.span(isSlow ? 1_000...20_000 : 10...300), body)
    }

    private func after(_ span: TimeSpan, _ body: @escaping () -> Void) {
        guard !isOver else { return }
        process.simulation.after(span) { [weak self] in
            guard let self, !isOver else { return }
            if isStalled { after(.milliseconds(20), body) } else { process.perform(body) }
        }
    }
}

/// The engine's view of a `VirtualScriptThread`.
final class ScriptThreadPort: ScriptThread {
    private let thread: NIOLoopBound<VirtualScriptThread>

    init(_ thread: VirtualScriptThread, on eventLoop: any EventLoop) { self.thread = NIOLoopBound(thread, eventLoop: eventLoop) }

    var now: NIODeadline { thread.value.now }

    func submit<Value: Sendable>(for eventLoop: any EventLoop, _ work: @escaping @Sendable () -> Value) -> EventLoopFuture<Value> {
        let promise = eventLoop.makePromise(of: Value.self)
        thread.value.submit(promise, work)
        return promise.futureResult
    }

    func wait<Value: Sendable>(on eventLoop: any EventLoop, _ ask: @escaping @Sendable (@escaping (Value?) -> Void) -> Void) -> Value? {
        thread.value.wait(ask)
    }
}
