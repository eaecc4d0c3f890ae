import DecreeCommands
import DecreeInvariants
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import NIOCore

/// A command that blocks until there is something to take, such as `BLPOP`.
struct BlockedRequest {
    /// The non-blocking form of the command, such as `LPOP` for `BLPOP`.
    let command: Command
    let form: ReplyForm
    let blocking: Blocking

    /// After a timeout, every blocking command answers with a null array.
    var formAfterWaiting: ReplyForm { ReplyForm { [form] in $0 == BlockedCommand.emptyOutcome ? .nullArray : form.reply(to: $0) } }
}

/// Carries out a blocking command such as `BLPOP`. It first sends a wait (`AwaitElements`), which the shard's leader answers once there is
/// an element for this client. It then sends "the command itself", which is the non-blocking form that takes the element. If another client
/// was faster, it waits again, and keeps its position in the leader's queue.
///
/// The timeout alone never ends the command, because an element may be there while the leader's answer is still in flight. The client gets
/// null only after a read, or the command itself, has found nothing.
final class BlockedCommand {
    private enum State {
        /// `XREAD` has named `$`, and a read of the streams' last IDs is in flight.
        case resolvingIDs
        /// The client waits until the leader says that there is an element for it.
        case waiting
        /// The read after the timeout has found only a key of another type. The leader's answer to the wait decides between an error and
        /// null.
        case awaitingTypeCheck
        /// The command itself is in flight. It may take an element, so its reply counts even after the timeout.
        case performing
        /// The client has disconnected while the command itself was in flight. An element that the command takes has to be put back.
        case performingAfterDisconnect
        /// The client has been answered or has disconnected, and the command itself is not in flight.
        case ended

        /// Whether the client still needs a reply, and the command itself is not in flight. Ending the wait then loses no element.
        var isWaiting: Bool {
            switch self {
            case .resolvingIDs, .waiting, .awaitingTypeCheck: true
            case .performing, .performingAfterDisconnect, .ended: false
            }
        }

        var isPerforming: Bool { self == .performing || self == .performingAfterDisconnect }
        var needsReply: Bool { isWaiting || self == .performing }
    }

    fileprivate static let emptyOutcome: Outcome = .items([])
    /// How much longer a client waits if it finds an element at its timeout. The leader may have reserved that element for a client that
    /// blocked earlier.
    private static let graceTime: TimeAmount = .milliseconds(250)
    private static let putBackAttemptsMax: Int = 600

    private let gateway: Gateway
    private let timeoutMilliseconds: Int64
    private let completion: (Result<ServiceReply, RequestError>) -> Void
    private var connection: ConnectionID = .node
    private var command: Command
    private var awaitRequest: AwaitElements
    private var timer: Scheduled<Void>?
    private var state: State = .waiting
    /// Whether the leader has the client in its queue, or may have reserved an element for it. This is independent of `state`: after the
    /// grace time, the command is sent while the client is still queued.
    private var isQueued: Bool = false
    /// Whether the client's timeout has passed. That can happen in any state that needs a reply, and does not end the command by itself.
    private var hasTimedOut: Bool = false
    /// The error from `refuse`, for example after a change of the ACLs. If the command itself is in flight, the client gets this error only
    /// if that finds nothing.
    private var refusal: RequestError?
    /// Sends the invalidation that `deferInvalidation` has held back until the reply.
    private var heldInvalidation: (() -> Void)?

    var keys: [Key] { awaitRequest.keys }
    /// Whether the command is `XREADGROUP`. Its client is also woken when the key no longer exists, and then gets an error.
    var isConsumerGroupRead: Bool { if case .groupEntries = awaitRequest.awaited { true } else { false } }

    /// `completion` is called once, unless the client leaves before.
    init(_ request: BlockedRequest, gateway: Gateway, completion: @escaping (Result<ServiceReply, RequestError>) -> Void) {
        self.gateway = gateway
        self.completion = completion
        command = request.command
        timeoutMilliseconds = request.blocking.timeoutMilliseconds
        awaitRequest = AwaitElements(
            request.blocking, arrival: gateway.takeUniqueArrivalTime(at: Int64(clamping: gateway.wallClockMicroseconds())))
    }

    func begin(for client: ClientState) {
        connection = client.connectionID
        // A timeout of 0 means none. So does one that is too long for the event loop's timers.
        if timeoutMilliseconds > 0, timeoutMilliseconds < Int64.max / 4_000_000 {
            timer = gateway.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(timeoutMilliseconds)) { [self] in
                hasTimedOut = true
                if state == .waiting { checkAfterTimeout() }
            }
        }
        if case .entries(let ids) = awaitRequest.awaited, ids.contains(.last) { return resolveLastIDs(ids) }
        // `XREADGROUP` runs once before it waits, since only the command itself registers the consumer with its group. That is skipped if
        // the client did so within the last second, so that a busy consumer does not pay for a second write each time.
        let isKnown: Bool =
            client.lastConsumerRegistration.map { $0.command == command && client.lastRequestAt - $0.at < .seconds(1) } ?? false
        guard isConsumerGroupRead, !isKnown else { return waitAtLeader() }
        client.lastConsumerRegistration = (command, client.lastRequestAt)
        sendCommand()
    }

    /// Replaces each `$` with its stream's last ID, and then waits. `$` means the last ID when the client blocks, and not the last ID when
    /// there is something to read.
    private func resolveLastIDs(_ ids: [StreamID]) {
        let read = StreamLastIDs(keys: awaitRequest.keys)
        state = .resolvingIDs
        gateway.service.execute(.command(.query(.read(read)))) { [self] reply in
            if state == .resolvingIDs { state = .waiting }
            guard case .outcome(let outcome) = reply, let last = read.ids(in: outcome) else { return end(with: reply) }
            func resolved(_ ids: [StreamID]) -> [StreamID] { zip(ids, last).map { $0 == .last ? $1 : $0 } }
            awaitRequest.awaited = .entries(resolved(ids))
            if var read = command.operation as? StreamRead {
                read.ids = resolved(read.ids)
                command = .query(.read(read))
            }
            waitAtLeader()
            if hasTimedOut { checkAfterTimeout() }
        }
    }

    private func waitAtLeader() {
        guard state.needsReply else { return }
        isQueued = true
        gateway.service.execute(.command(.query(.read(awaitRequest)))) { [self] reply in
            guard state.needsReply else { return }
            isQueued = false
            guard state.isWaiting else { return }
            switch reply {
            case .outcome(.integer(0)) where state == .awaitingTypeCheck: end(with: .outcome(Self.emptyOutcome))
            case .outcome(.integer(0)):
                awaitRequest.hasWaited = true
                waitAtLeader()
            // -1 means that the leader has not checked the keys, so the client waits again without setting `hasWaited`.
            case .outcome(.integer(-1)) where state != .awaitingTypeCheck: waitAtLeader()
            case .outcome(.integer): sendCommand()
            default: end(with: reply)
            }
        }
    }

    /// Checks whether an element is there now that the timeout has passed. The waits are sent within a transaction, where the leader
    /// answers them immediately with counts instead of queueing them.
    private func checkAfterTimeout() {
        invariant(hasTimedOut, "only a timeout leads to the last check")
        guard state.needsReply else { return }
        var waited = awaitRequest
        waited.hasWaited = true
        let question = Transaction(conditions: [], commands: [.query(.read(waited)), .query(.read(awaitRequest))])
        gateway.service.execute(.command(.query(.transaction(question)))) { [self] reply in
            guard state.isWaiting else { return }
            guard case .outcome(.transaction(let outcomes?)) = reply, case .integers(let counts)? = outcomes.first,
                case .integers(let firstCounts)? = outcomes.last
            else { return end(with: reply) }
            guard counts.contains(where: { $0 != 0 }) else {
                return endAfterTypeCheck(of: zip(keys, firstCounts).filter { $1 == nil }.map(\.0))
            }
            timer = gateway.eventLoop.assumeIsolated().scheduleTask(in: Self.graceTime) { [self] in sendCommand() }
        }
    }

    /// Ends a wait that has timed out without an element. `keys` have another type, which is an error only if that was so when the client
    /// blocked. The leader's answer to the wait tells which. That answer is either in flight, or the `StopAwaiting` sent here brings it
    /// about.
    private func endAfterTypeCheck(of keys: [Key]) {
        guard !keys.isEmpty, !awaitRequest.hasWaited else { return end(with: .outcome(Self.emptyOutcome)) }
        state = .awaitingTypeCheck
        gateway.service.execute(.command(.query(.read(StopAwaiting(keys: keys, arrival: awaitRequest.arrival))))) { _ in }
    }

    private func sendCommand() {
        guard state.isWaiting else { return }
        state = .performing
        gateway.service.execute(.command(command), connection: connection) { [self] reply in
            defer { heldInvalidation.take()?() }
            if state == .performingAfterDisconnect {
                state = .ended
                return putBackElement(reply)
            }
            state = .waiting
            guard reply == .outcome(Self.emptyOutcome) || reply == .outcome(.value(nil)) else {
                // The leader still reserves an element for this client if the command has failed, or has taken an element of another key.
                // With `isQueued` set, `end` tells the leader to release it.
                let hasFailed = if case .outcome(.failed) = reply { true } else { false }
                if awaitRequest.takesElement, awaitRequest.keys.count > 1 || hasFailed { isQueued = true }
                return end(with: reply)
            }
            if let refusal { return end(with: .failure(refusal)) }
            if hasTimedOut { end(with: .outcome(Self.emptyOutcome)) } else { waitAtLeader() }
        }
    }

    private func end(with reply: ServiceReply) { end(with: .success(reply)) }

    private func end(with result: Result<ServiceReply, RequestError>) {
        guard state.needsReply else { return }
        invariant(state.isWaiting, "a client is not answered while its command may take an element")
        state = .ended
        stopWaiting()
        completion(result)
    }

    private func stopWaiting() {
        timer?.cancel()
        guard isQueued else { return }
        isQueued = false
        gateway.service.execute(.command(.query(.read(StopAwaiting(keys: awaitRequest.keys, arrival: awaitRequest.arrival))))) { _ in }
    }

    /// Holds an invalidation back until the reply, if the command itself is in flight and may have caused it. Returns whether it did. A
    /// command that only waits holds none back.
    func deferInvalidation(of keys: [Key]?, send: @escaping () -> Void) -> Bool {
        guard state.isPerforming, heldInvalidation == nil, command.write != nil, let keys else { return false }
        guard Set(command.keys.all).isSuperset(of: keys) else { return false }
        heldInvalidation = send
        return true
    }

    /// Ends the wait for `CLIENT UNBLOCK`. Returns false if the command has ended, or the command itself is in flight already.
    func unblock(withError: Bool) -> Bool {
        guard state.isWaiting else { return false }
        end(
            with: withError
                ? .failure(RequestError("UNBLOCKED client unblocked via CLIENT UNBLOCK")) : .success(.outcome(Self.emptyOutcome)))
        return true
    }

    /// Ends the wait with an error. If the command itself is in flight, it was allowed when it was sent, so the client still gets an
    /// element that it takes.
    func refuse(_ error: RequestError) {
        refusal = error
        if state.isWaiting { end(with: .failure(error)) }
    }

    /// Ends the wait without a reply, since the connection has closed.
    func clientDisconnected() {
        state = state.isPerforming ? .performingAfterDisconnect : .ended
        stopWaiting()
    }

    /// Pushes back the element that the command has popped for a client that has disconnected.
    private func putBackElement(_ reply: ServiceReply) {
        guard case .outcome(let outcome) = reply, let push = command.write?.operation.undoing(outcome) else { return }
        sendWithRetries(.mutation(.write(push)), attemptsLeft: Self.putBackAttemptsMax)
    }

    /// Sends the push that puts an element back, and retries each second while it certainly had no effect. Its key may be locked for a
    /// while, and no client is left to retry it.
    private func sendWithRetries(_ push: Command, attemptsLeft: Int) {
        gateway.service.execute(.command(push), connection: connection) { [self] reply in
            switch reply {
            case .failed(let failure) where failure.isDefinite: break
            case .outcome(.failed(.conflict)), .outcome(.failed(.undecided)), .outcome(.failed(.keysElsewhere)): break
            default: return
            }
            guard attemptsLeft > 1 else { return }
            gateway.eventLoop.assumeIsolated().scheduleTask(in: .seconds(1)) { [self] in
                sendWithRetries(push, attemptsLeft: attemptsLeft - 1)
            }
        }
    }
}
