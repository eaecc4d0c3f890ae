import DecreeCommands
import DecreePaxos
import DecreeShardState

/// Sends the requests of a `KeySender` to its own shard and to the receiving one, and runs its timer. Once the sender stops or starts over,
/// replies to its earlier requests are dropped.
final class TransferRequests {
    enum Failure {
        /// A later attempt may succeed.
        case transient
        /// No attempt can succeed until an operator removes the cause.
        case permanent(CommandFailure)
    }

    let endpoints: KeyMoveOperations
    /// Called when a request fails, instead of that request's `then`.
    var onFailure: (Failure) -> Void = { _ in }

    private let timing: any TimingPort
    /// Counts the calls of `cancelAll`. A reply is dropped if this has changed since its request was sent.
    private var cancellationCount: Int = 0
    private var timer: (deadline: Instant, action: () -> Void)?

    init(_ access: KeyMoveOperations, _ timing: any TimingPort) {
        self.endpoints = access
        self.timing = timing
    }

    /// Stops the timer, and drops the replies to all requests in flight.
    func cancelAll() {
        cancellationCount += 1
        timer = nil
    }

    // MARK: The sender's retry timer

    var deadline: Instant { timer?.deadline ?? .distantFuture }

    /// Schedules `action` to run after `delay`. There is only one timer, so this replaces any action that was scheduled before.
    func schedule(after delay: TimeSpan, _ action: @escaping () -> Void) {
        timer = (timing.now + delay, action)
        timing.scheduleEndOfIteration()
    }

    func tick() {
        guard let (deadline, action) = timer, timing.now >= deadline else { return }
        timer = nil
        action()
    }

    // MARK: Requests to the two shards

    func readOwnTable(_ query: Query, then: @escaping (Outcome) -> Void) { endpoints.readOwnTable(query, outcomeHandler(then)) }

    func readReceiver(_ query: Query, then: @escaping (Outcome) -> Void) { endpoints.readReceiver(query, completion: outcomeHandler(then)) }

    /// Writes to the sender's own shard. Unlike `writeToOwnShard`, it passes failures to `onReply` too, and not to `onFailure`.
    func tryWriteToOwnShard(_ command: TransferCommand, onReply: @escaping KeyMoveOperations.Completion) {
        endpoints.writeToOwnShard(command, completion: ignoringIfCancelled(onReply))
    }

    func writeToOwnShard(_ command: TransferCommand, then: @escaping (Outcome) -> Void) {
        endpoints.writeToOwnShard(command, completion: outcomeHandler(then))
    }

    func writeToReceiver(_ command: TransferCommand, then: @escaping (Outcome) -> Void) {
        endpoints.writeToReceiver(command, completion: outcomeHandler(then))
    }

    /// Writes to the receiver. Unlike the overload with `then`, it passes failures to `onReply` too, and not to `onFailure`.
    func writeToReceiver(_ command: TransferCommand, onReply: @escaping KeyMoveOperations.Completion) {
        endpoints.writeToReceiver(command, completion: ignoringIfCancelled(onReply))
    }

    /// Returns a reply handler that calls `then` on success, and also if the keys were locked (`locked` or `undecided`). All other failures
    /// go to `onFailure`.
    private func outcomeHandler(_ then: @escaping (Outcome) -> Void) -> KeyMoveOperations.Completion {
        ignoringIfCancelled { [self] reply in
            guard case .outcome(let outcome) = reply else { return onFailure(.transient) }
            guard case .failed(let failure) = outcome, failure != .locked, failure != .undecided else { return then(outcome) }
            onFailure(failure == .shardNotEmpty || failure == .keysElsewhere ? .permanent(failure) : .transient)
        }
    }

    private func ignoringIfCancelled(_ body: @escaping KeyMoveOperations.Completion) -> KeyMoveOperations.Completion {
        let sentIn = cancellationCount
        return { [weak self] reply in
            if self?.cancellationCount == sentIn { body(reply) }
        }
    }
}
