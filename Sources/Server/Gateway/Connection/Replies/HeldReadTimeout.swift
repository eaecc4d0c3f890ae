import DecreePaxos
import DecreeReplica
import DecreeSharding
import DequeModule
import NIOCore

/// Tracks the request timeout of a connection's held reads, and of those that are being repeated. A shard's own timeout would begin only
/// with the repetition. One timer serves all reads, and is set again only when it fires, so a held read costs no timer of its own.
final class HeldReadTimeout {
    private let eventLoop: any EventLoop
    private let timeout: TimeAmount
    private var timer: Scheduled<Void>?
    /// The repeated reads that have no reply yet, oldest first.
    private var repeatedReads: Deque<(sequence: Int, startedAt: NIODeadline)> = []

    init(_ gateway: Gateway) {
        timeout = .nanoseconds(gateway.settings.requestTimeout.nanoseconds)
        eventLoop = gateway.eventLoop
    }

    var failure: ServiceFailure { .unavailable("no leader of the key's shard answered within \(timeout.nanoseconds / 1_000_000) ms") }
    var isTimerSet: Bool { timer != nil }
    var oldestRepeatedReadStartedAt: NIODeadline? { repeatedReads.first?.startedAt }

    func isOverdue(since startedAt: NIODeadline) -> Bool { startedAt + timeout <= eventLoop.now }

    /// Has `check` called when a read that began at `startedAt` is overdue.
    func setTimer(forReadFrom startedAt: NIODeadline, check: @escaping () -> Void) {
        timer = eventLoop.assumeIsolated().scheduleTask(deadline: startedAt + timeout) { [self] in
            timer = nil
            check()
        }
    }

    func cancelTimer() { timer.take()?.cancel() }

    func addRepeatedRead(_ sequence: Int, startedAt: NIODeadline) { repeatedReads.append((sequence, startedAt)) }

    /// Returns false if the read has timed out already.
    func removeRepeatedRead(_ sequence: Int) -> Bool {
        repeatedReads.firstIndex { $0.sequence == sequence }.map { repeatedReads.remove(at: $0) } != nil
    }

    /// Removes the oldest repeated read if it is overdue, and returns the position of its reply.
    func takeOverdueRead() -> Int? {
        guard let read = repeatedReads.first, isOverdue(since: read.startedAt) else { return nil }
        return repeatedReads.removeFirst().sequence
    }
}
