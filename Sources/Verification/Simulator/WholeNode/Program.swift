import DecreePaxos
import DecreeVirtualWorld

/// A client's or an operator's program. It is written as plain blocking code, and runs on a fiber in virtual time.
final class Program {
    /// Thrown by every wait once the run has ended.
    struct Ended: Error {}

    unowned let run: WholeNodeRun
    let name: String
    var random: SeededRandom
    private(set) var isFinished = false
    private var fiber: Fiber?
    private var isEnded = false

    init(_ run: WholeNodeRun, name: String, random: SeededRandom, _ body: @escaping (Program) throws -> Void) {
        self.run = run
        self.name = name
        self.random = random
        fiber = Fiber { [unowned self] in
            if !isEnded { try? body(self) }
            isFinished = true
        }
        run.simulation.after(.zero) { [weak self] in self?.wake() }
    }

    var simulation: Simulation { run.simulation }
    var now: Instant { simulation.now }

    /// Wakes a waiting program, so that it checks its condition again.
    func wake() { fiber?.resume() }

    func end() {
        isEnded = true
        wake()
        fiber = nil
    }

    /// Waits until `condition` holds, and returns false on timeout. The condition is tested at each `wake`.
    func wait(atMost span: TimeSpan, until condition: () -> Bool) throws -> Bool {
        let deadline = now + span
        if !condition() { simulation.after(span) { [weak self] in self?.wake() } }
        while !condition() {
            guard !isEnded else { throw Ended() }
            guard now < deadline else { return false }
            fiber?.suspend()
        }
        return true
    }

    func sleep(_ span: TimeSpan) throws { _ = try wait(atMost: span) { false } }

    func sleep(milliseconds: ClosedRange<Int64>) throws { try sleep(random.milliseconds(milliseconds)) }

    /// Polls for a condition whose change wakes no program.
    func sleep(until condition: () -> Bool) throws {
        while !condition() { try sleep(.milliseconds(20)) }
    }

    /// Pauses between two requests. Returns false once the load has ended.
    func think() throws -> Bool {
        try sleep(milliseconds: run.thinkTime)
        return simulation.isUnderLoad
    }

    /// Reports a violation, and ends the program.
    func fail(_ text: String) throws -> Never {
        simulation.fail("\(text) [\(name)]")
        throw Ended()
    }

    func expect(_ condition: Bool, _ text: @autoclosure () -> String) throws { if !condition { try fail(text()) } }
}
