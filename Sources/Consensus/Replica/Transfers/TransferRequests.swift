import DecreeCommands
import DecreePaxos
import DecreeShardState

/// Sends the requests of a `KeySender` to both shards, and runs its timer. Replies to a cancelled attempt are dropped.
final class TransferRequests {
    enum Failure {
        /// A later attempt may succeed.
        case transient
        /// A shard's feature level is too low.
        case needsUpgrade
        /// No attempt can succeed until an operator removes the cause.
        case refused(CommandFailure)
    }

    let access: TransferAccess
    /// Called when a request fails, instead of that request's `then`.
    var onFailure: (Failure) -> Void = { _ in }

    private let timing: any TimingPort
    /// Counts the calls of `cancelAll`. A reply is dropped if this has changed since its request was sent.
    private var generation: Int = 0
    private var timer: (deadline: Instant, action: () -> Void)?

    init(_ access: TransferAccess, _ timing: any TimingPort) {
        self.access = access
        self.timing = timing
    }

    /// Stops the timer, and drops the replies to all requests in flight.
    func cancelAll() {
        generation += 1
        timer = nil
    }

    // MARK: Timer

    var deadline: Instant { timer?.deadline ?? .distantFuture }

    /// Replaces the action that is scheduled.
    func schedule(after delay: TimeSpan, _ action: @escaping () -> Void) {
        timer = (timing.now + delay, action)
        timing.requestIteration()
    }

    func tick() {
        guard let (deadline, action) = timer, timing.now >= deadline else { return }
        timer = nil
        action()
    }

    // MARK: Requests

    func read(_ query: Query, then: @escaping (Outcome) -> Void) { access.read(query, replyHandler(then)) }

    func write(_ command: TransferCommand, then: @escaping (Outcome) -> Void) { access.write(command, completion: replyHandler(then)) }

    func writeToReceiver(_ command: TransferCommand, then: @escaping (Outcome) -> Void) {
        access.writeToReceiver(command, completion: replyHandler(then))
    }

    /// Writes to the receiver, and leaves every failure to the caller.
    func writeToReceiver(_ command: TransferCommand, onReply: @escaping TransferAccess.Completion) {
        access.writeToReceiver(command, completion: unlessCancelled(onReply))
    }

    /// Returns a reply handler that passes outcomes to `then`, also the failures `locked` and `undecided`. All other failures go to
    /// `onFailure`.
    private func replyHandler(_ then: @escaping (Outcome) -> Void) -> TransferAccess.Completion {
        unlessCancelled { [self] reply in
            if reply == .failed(.featureLevelNotReached(.v3)) { return onFailure(.needsUpgrade) }
            guard case .outcome(let outcome) = reply else { return onFailure(.transient) }
            guard case .failed(let failure) = outcome, failure != .locked, failure != .undecided else { return then(outcome) }
            onFailure(failure == .shardNotEmpty || failure == .keysElsewhere ? .refused(failure) : .transient)
        }
    }

    private func unlessCancelled(_ body: @escaping TransferAccess.Completion) -> TransferAccess.Completion {
        let sentIn: Int = generation
        return { [weak self] reply in
            if self?.generation == sentIn { body(reply) }
        }
    }
}
