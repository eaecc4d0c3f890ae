import DecreeCommands
import DecreeInvariants
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import NIOCore

/// A parsed request for a command that blocks until an element is available, such as `BLPOP`.
struct BlockingRequest {
    /// The non-blocking form of the command, such as `LPOP` for `BLPOP`.
    let nonBlockingCommand: Command
    let replyForm: ReplyForm
    let blockingCondition: Blocking

    /// Formats the reply like `replyForm`, except that "no element" becomes a null array, which is Redis's reply after a timeout.
    var replyFormAfterWaiting: ReplyForm {
        ReplyForm { [replyForm] in $0 == BlockedCommand.noElementOutcome ? .nullArray : replyForm.reply(to: $0) }
    }
}

/// Carries out a blocking command such as `BLPOP` in two steps. First it sends a wait request (`AwaitElements`), which the shard's leader
/// answers once an element is available for this client. Then it sends the non-blocking form of the command (`LPOP`) to take the element.
/// If another client was faster, it waits again, and keeps its position in the leader's queue.
///
/// The timeout alone never ends the command, because the leader's answer that an element is available may still be in flight. The client
/// gets null only after a last read, or the non-blocking command, has found nothing.
final class BlockedCommand {
    private enum State {
        /// `XREAD` was given the ID `$`, and a read of each stream's last ID is in flight to replace it.
        case resolvingLastStreamIDs
        /// The client waits until the leader says that there is an element for it.
        case waitingForElement
        /// The timeout has passed with no element, but a key has the wrong type. The client gets an error if the type was wrong already
        /// when it blocked, and null otherwise. The leader's pending answer to the wait request tells which.
        case awaitingWrongTypeCheck
        /// The non-blocking command (`LPOP` for `BLPOP`) is in flight. It may pop an element, so the client gets its reply even after the
        /// timeout.
        case commandInFlight
        /// The client has disconnected while the non-blocking command was in flight. If that command pops an element, the element has to be
        /// put back.
        case commandInFlightAfterDisconnect
        /// The client has been answered or has disconnected, and no command that could pop an element is in flight.
        case ended

        /// Whether the client still needs a reply, and no command that could pop an element is in flight. In these states, the wait can be
        /// ended without losing an element.
        var isWaiting: Bool {
            switch self {
            case .resolvingLastStreamIDs, .waitingForElement, .awaitingWrongTypeCheck: true
            case .commandInFlight, .commandInFlightAfterDisconnect, .ended: false
            }
        }

        var isCommandInFlight: Bool { self == .commandInFlight || self == .commandInFlightAfterDisconnect }
        var clientAwaitsReply: Bool { isWaiting || self == .commandInFlight }
    }

    fileprivate static let noElementOutcome: Outcome = .items([])
    /// The extra time that a client waits for the leader to wake it, if an element is present at its timeout. It does not pop that element
    /// immediately, because the leader may have reserved it for a client that blocked earlier.
    private static let gracePeriodAfterTimeout: TimeAmount = .milliseconds(250)
    private static let putBackAttemptsMax: Int = 600
    static let nodeStoppingError = RequestError("UNAVAILABLE this node stops: nothing happened")

    private let gateway: Gateway
    private let timeoutMilliseconds: Int64
    private let completion: (Result<ServiceReply, RequestError>) -> Void
    private var connection: ConnectionID = .nodeInternal
    private var nonBlockingCommand: Command
    private var leaderWaitRequest: AwaitElements
    private var timeoutTimer: Scheduled<Void>?
    private var state: State = .waitingForElement
    /// Whether the leader has this client in its queue of blocked clients, or may have reserved an element for it. This can't be derived
    /// from `state`: after `gracePeriodAfterTimeout`, the non-blocking command is sent while the client is still queued.
    private var isQueuedAtLeader: Bool = false
    /// Whether the client's timeout has passed. That alone does not end the command: a last attempt to find an element has to fail first.
    private var hasTimedOut: Bool = false
    /// The error that `abortWait` was given, for example after a change of the ACLs. If the non-blocking command is already in flight, the
    /// client gets this error only if that command finds no element.
    private var waitAbortError: RequestError?
    /// Sends the `CLIENT TRACKING` invalidation that `tryDeferInvalidation` has postponed until after this command's reply.
    private var sendDeferredInvalidation: (() -> Void)?

    var keys: [Key] { leaderWaitRequest.keys }
    /// Whether the command is `XREADGROUP`. Its client is also woken when the key no longer exists, and then gets an error.
    var isConsumerGroupRead: Bool { if case .groupEntries = leaderWaitRequest.awaited { true } else { false } }

    /// `completion` is called once with the command's result. It is never called if the client disconnects first.
    init(_ request: BlockingRequest, gateway: Gateway, completion: @escaping (Result<ServiceReply, RequestError>) -> Void) {
        self.gateway = gateway
        self.completion = completion
        nonBlockingCommand = request.nonBlockingCommand
        timeoutMilliseconds = request.blockingCondition.timeoutMilliseconds
        leaderWaitRequest = AwaitElements(
            request.blockingCondition, arrival: gateway.uniqueBlockingTimestamp(notBefore: Int64(clamping: gateway.wallClockMicroseconds()))
        )
    }

    func begin(for client: ClientState) {
        connection = client.connectionID
        // Start the timer, unless the timeout is 0, which means "wait for ever". A timeout too long for the event loop's timers is treated
        // like 0.
        if timeoutMilliseconds > 0, timeoutMilliseconds < Int64.max / 4_000_000 {
            timeoutTimer = gateway.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(timeoutMilliseconds)) { [self] in
                hasTimedOut = true
                if state == .waitingForElement { checkForElementAfterTimeout() }
            }
        }
        if case .entries(let ids) = leaderWaitRequest.awaited, ids.contains(.last) { return resolveLastStreamIDs(ids) }
        // Run `XREADGROUP` once without blocking before it waits, because waiting alone does not register the consumer with its group. Skip
        // that run if the client ran the same command within the last second. This saves a busy consumer one write for each call.
        let isKnown: Bool =
            client.lastConsumerRegistration.map { $0.command == nonBlockingCommand && client.lastRequestAt - $0.at < .seconds(1) }
            ?? false
        guard isConsumerGroupRead, !isKnown else { return waitAtLeader() }
        client.lastConsumerRegistration = (nonBlockingCommand, client.lastRequestAt)
        sendNonBlockingCommand()
    }

    /// Replaces each `$` in `XREAD` with its stream's current last ID, and then starts to wait. This has to be done now, since `$` means
    /// the last ID at the time when the client blocks.
    private func resolveLastStreamIDs(_ ids: [StreamID]) {
        let read = StreamLastIDs(keys: leaderWaitRequest.keys)
        state = .resolvingLastStreamIDs
        gateway.service.execute(.command(.query(.read(read)))) { [self] reply in
            if state == .resolvingLastStreamIDs { state = .waitingForElement }
            guard case .outcome(let outcome) = reply, let last = read.ids(in: outcome) else { return end(with: reply) }
            func resolved(_ ids: [StreamID]) -> [StreamID] { zip(ids, last).map { $0 == .last ? $1 : $0 } }
            leaderWaitRequest.awaited = .entries(resolved(ids))
            if var read = nonBlockingCommand.operation as? StreamRead {
                read.ids = resolved(read.ids)
                nonBlockingCommand = .query(.read(read))
            }
            waitAtLeader()
            if hasTimedOut { checkForElementAfterTimeout() }
        }
    }

    private func waitAtLeader() {
        guard state.clientAwaitsReply else { return }
        isQueuedAtLeader = true
        gateway.service.execute(.command(.query(.read(leaderWaitRequest)))) { [self] reply in
            guard state.clientAwaitsReply else { return }
            isQueuedAtLeader = false
            guard state.isWaiting else { return }
            switch reply {
            case .outcome(.integer(0)) where state == .awaitingWrongTypeCheck: end(with: .outcome(Self.noElementOutcome))
            case .outcome(.integer(0)):
                leaderWaitRequest.hasWaited = true
                waitAtLeader()
            // The answer -1 means that the leader has not checked the keys' types. Wait again, but leave `hasWaited` false, so that the
            // next wait still reports a key of the wrong type.
            case .outcome(.integer(-1)) where state != .awaitingWrongTypeCheck: waitAtLeader()
            case .outcome(.integer): sendNonBlockingCommand()
            default: end(with: reply)
            }
        }
    }

    /// After the timeout, asks the leader one last time whether an element is available. The request is wrapped in a transaction, because a
    /// request inside a transaction never blocks: the leader immediately returns the number of elements at each key.
    private func checkForElementAfterTimeout() {
        invariant(hasTimedOut, "only a timeout leads to the last check")
        guard state.clientAwaitsReply else { return }
        var waited = leaderWaitRequest
        waited.hasWaited = true
        let question = Transaction(conditions: [], commands: [.query(.read(waited)), .query(.read(leaderWaitRequest))])
        gateway.service.execute(.command(.query(.transaction(question)))) { [self] reply in
            guard state.isWaiting else { return }
            guard case .outcome(.transaction(let outcomes?)) = reply, case .integers(let counts)? = outcomes.first,
                case .integers(let firstCounts)? = outcomes.last
            else { return end(with: reply) }
            guard counts.contains(where: { $0 != 0 }) else {
                return endTimedOutWait(wrongTypeKeys: zip(keys, firstCounts).filter { $1 == nil }.map(\.0))
            }
            timeoutTimer = gateway.eventLoop.assumeIsolated().scheduleTask(in: Self.gracePeriodAfterTimeout) { [self] in
                sendNonBlockingCommand()
            }
        }
    }

    /// Ends a wait that has timed out without an element. `keys` are the keys that now have the wrong type. The client gets an error only
    /// if their type was already wrong when it blocked. The leader's answer to the pending wait request says whether it was, so
    /// `StopAwaiting` is sent to force that answer.
    private func endTimedOutWait(wrongTypeKeys keys: [Key]) {
        guard !keys.isEmpty, !leaderWaitRequest.hasWaited else { return end(with: .outcome(Self.noElementOutcome)) }
        state = .awaitingWrongTypeCheck
        gateway.service.execute(.command(.query(.read(StopAwaiting(keys: keys, arrival: leaderWaitRequest.arrival))))) { _ in }
    }

    private func sendNonBlockingCommand() {
        guard state.isWaiting else { return }
        state = .commandInFlight
        gateway.service.execute(.command(nonBlockingCommand), connection: connection) { [self] reply in
            defer { sendDeferredInvalidation.take()?() }
            if state == .commandInFlightAfterDisconnect {
                state = .ended
                return putBackPoppedElement(reply)
            }
            state = .waitingForElement
            guard reply == .outcome(Self.noElementOutcome) || reply == .outcome(.value(nil)) else {
                // The leader may still hold an element in reserve for this client, if the command has failed or has popped from a different
                // key. Set `isQueuedAtLeader`, so that `end` tells the leader to release that element.
                let hasFailed = if case .outcome(.failed) = reply { true } else { false }
                if leaderWaitRequest.consumesElement, leaderWaitRequest.keys.count > 1 || hasFailed { isQueuedAtLeader = true }
                return end(with: reply)
            }
            if let waitAbortError { return end(with: .failure(waitAbortError)) }
            if hasTimedOut { end(with: .outcome(Self.noElementOutcome)) } else { waitAtLeader() }
        }
    }

    private func end(with reply: ServiceReply) { end(with: .success(reply)) }

    private func end(with result: Result<ServiceReply, RequestError>) {
        guard state.clientAwaitsReply else { return }
        invariant(state.isWaiting, "a client is not answered while its command may take an element")
        state = .ended
        cancelTimerAndLeaderWait()
        completion(result)
    }

    private func cancelTimerAndLeaderWait() {
        timeoutTimer?.cancel()
        guard isQueuedAtLeader else { return }
        isQueuedAtLeader = false
        gateway.service.execute(.command(.query(.read(StopAwaiting(keys: leaderWaitRequest.keys, arrival: leaderWaitRequest.arrival))))) {
            _ in
        }
    }

    /// Postpones a `CLIENT TRACKING` invalidation until after this command's reply, and returns whether it did. An invalidation is
    /// postponed only if the non-blocking form (`LPOP` for `BLPOP`) is in flight, and so may have changed these keys itself.
    func tryDeferInvalidation(of keys: [Key]?, send: @escaping () -> Void) -> Bool {
        guard state.isCommandInFlight, sendDeferredInvalidation == nil, nonBlockingCommand.write != nil, let keys else { return false }
        guard Set(nonBlockingCommand.keys.all).isSuperset(of: keys) else { return false }
        sendDeferredInvalidation = send
        return true
    }

    /// Implements `CLIENT UNBLOCK`. Returns false if it is too late: the command has ended, or its non-blocking form is already in flight.
    func tryUnblock(withError: Bool) -> Bool {
        guard state.isWaiting else { return false }
        end(
            with: withError
                ? .failure(RequestError("UNBLOCKED client unblocked via CLIENT UNBLOCK")) : .success(.outcome(Self.noElementOutcome)))
        return true
    }

    /// Ends the wait with an error. If the non-blocking command is already in flight and pops an element, the client gets that element
    /// instead, since the command was permitted when it was sent.
    func abortWait(_ error: RequestError) {
        waitAbortError = error
        if state.isWaiting { end(with: .failure(error)) }
    }

    /// Ends the wait without a reply, since the connection has closed.
    func clientDisconnected() {
        state = state.isCommandInFlight ? .commandInFlightAfterDisconnect : .ended
        cancelTimerAndLeaderWait()
    }

    /// Pushes back the element that the command has popped for a client that has disconnected.
    private func putBackPoppedElement(_ reply: ServiceReply) {
        guard case .outcome(let outcome) = reply, let push = nonBlockingCommand.write?.operation.compensatingWrite(outcome) else { return }
        sendPutBackCommand(.mutation(.write(push)), attemptsLeft: Self.putBackAttemptsMax)
    }

    /// Sends the list push that puts a popped element back. After a failure that certainly wrote nothing, such as a locked key, it retries
    /// every second, because the client is gone and can't retry.
    private func sendPutBackCommand(_ push: Command, attemptsLeft: Int) {
        gateway.service.execute(.command(push), connection: connection) { [self] reply in
            switch reply {
            case .failed(let failure) where failure.isDefinitelyNotApplied: break
            case .outcome(.failed(.conflict)), .outcome(.failed(.undecided)), .outcome(.failed(.keysElsewhere)): break
            default: return
            }
            guard attemptsLeft > 1 else { return }
            gateway.eventLoop.assumeIsolated().scheduleTask(in: .seconds(1)) { [self] in
                sendPutBackCommand(push, attemptsLeft: attemptsLeft - 1)
            }
        }
    }
}
