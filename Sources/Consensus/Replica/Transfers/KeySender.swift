package import DecreeCommands
import DecreeInvariants
package import DecreePaxos
package import DecreeRows
package import DecreeShardState
package import DecreeSharding

/// Moves keys of this shard to another one, the receiver, for a split or a merge while both serve clients (docs/internals/moving-keys.md).
/// It runs on this shard's leader. Each try is a numbered attempt, and the next leader begins a new one.
///
/// In each step `RowReader` reads some rows, and the receiver writes them. Keys that change meanwhile are copied again. Once few are left,
/// this shard hands the keys over: it refuses them from then on, the last changes follow, and the receiver serves them.
package final class KeySender {
    /// The progress of this node's attempt. A new attempt returns to `copying` from any phase.
    private enum Phase {
        case stopped
        /// The attempt prepares the receiver, or copies while this shard serves the keys.
        case copying
        /// The copy continues, because long commands or transactions block the hand-over.
        case awaitingLocks(LockWait)
        /// No shard serves the keys, so the attempt copies their final state. `time` and `slotsUsed` are this shard's at the hand-over, and
        /// the receiver continues from them.
        case handedOver(time: UInt64, slotsUsed: UInt64)
        /// The receiver serves the keys, and this shard deletes its rows of them.
        case removingRows
    }

    private static let retryDelay: TimeSpan = .milliseconds(100)
    private static let lockedRetryDelay: TimeSpan = .milliseconds(10)
    private static let undecidedRetryDelay: TimeSpan = .milliseconds(1000)
    private static let upgradeRetryDelay: TimeSpan = .milliseconds(1000)
    /// How often a write that the receiver refuses is retried.
    private static let retriesMax: Int = 20
    /// Fewer retries after the hand-over: no shard serves the keys, and a new attempt takes them back sooner.
    private static let retriesAfterHandOverMax: Int = 2

    let receiver: ShardDescription
    let keys: KeyBounds
    private let timing: any TimingPort
    private let writeHoldMax: TimeSpan
    private let requests: TransferRequests
    private let reader: RowReader
    private let rowPass = RowPass()

    /// The stage that the transfer has reached. Nil if it has not begun, as far as this node knows.
    package private(set) var stage: KeyTransfer.Stage?
    /// Why the keys can't move.
    package private(set) var refusal: CommandFailure?
    private var phase: Phase = .stopped
    /// The number that this shard's log has given the attempt.
    private var attempt: UInt64 = 0
    /// How often in a row the receiver has refused rows.
    private var retryCount: Int = 0
    /// The libraries that this attempt has sent to the receiver.
    private var libraries: [FunctionLibrary]?

    /// `holdMax` is the longest time for which a client's write is held back so that the copy can catch up.
    package init(
        _ receiver: ShardDescription, _ access: TransferAccess, _ timing: any TimingPort, limits: ShardLimits, writeHoldMax: TimeSpan,
        electionTimeout: TimeSpan
    ) {
        self.receiver = receiver
        self.timing = timing
        self.writeHoldMax = writeHoldMax
        keys = KeyBounds(receiver.keys)
        requests = TransferRequests(access, timing)
        reader = RowReader(
            keys, requests, rowPass, sizes: BatchSizes(limits, electionTimeout: electionTimeout),
            throttle: WriteThrottle(holdMax: writeHoldMax))
        requests.onFailure = { [weak self] in self?.handle($0) }
    }

    var access: TransferAccess { requests.access }
    var copiedKeyCount: Int { reader.keyCount }
    /// How many elements have been copied, counting only the collections that take several steps.
    var copiedElementCount: Int { reader.elementCount }

    /// Whether the table has to report each change.
    var needsChanges: Bool { isRunning && (stage ?? .copying) < .handedOver }

    /// Whether the leader has to hold writes of the moving keys back.
    package var holdsWrites: Bool { reader.throttle.holdsUntil != nil }

    /// Whether writes have been held back for as long as they may.
    package var hasWriteHoldExpired: Bool { reader.throttle.holdsUntil.map { timing.now >= $0 } ?? false }

    /// Whether the leader has to refuse new locks on the moving keys, so that the hand-over finds them free.
    package var refusesNewLocks: Bool { lockWait?.refusesNewLocks(at: timing.now) ?? false }

    package var deadline: Instant { min(requests.deadline, reader.throttle.holdsUntil ?? .distantFuture) }

    private var isRunning: Bool { if case .stopped = phase { false } else { true } }
    private var isHandedOver: Bool { if case .handedOver = phase { true } else { false } }
    private var lockWait: LockWait? { if case .awaitingLocks(let wait) = phase { wait } else { nil } }

    // MARK: Events

    /// Resumes a transfer that this shard's log shows at `stage`.
    func resume(_ stage: KeyTransfer.Stage) {
        guard !isRunning else { return }
        self.stage = stage
        start()
    }

    package func start() {
        guard !isRunning, stage != .finished, stage != .calledOff else { return }
        beginAttempt()
    }

    func stop() {
        requests.cancelAll()
        resetAttempt(to: .stopped)
    }

    /// Stops the transfer for good. This only follows the log, which has to have recorded already that the transfer is called off.
    func callOff() {
        stage = .calledOff
        stop()
    }

    package func endWriteHold() { reader.throttle.endHold() }

    package func tick() {
        if refusesNewLocks, access.hasLocks(keys), var wait = lockWait {
            wait.extendLockRefusal(at: timing.now)
            phase = .awaitingLocks(wait)
        }
        requests.tick()
    }

    /// Queues changed keys to be copied again. `changes` is nil if any key may have changed. Then, or after a flush, a new attempt begins.
    package func keysChanged(_ changes: KeyChanges?) {
        guard needsChanges else { return }
        guard let changes, !changes.isFlushed else { return beginAttempt() }
        reader.add(changes)
    }

    package func longCommandHasEnded() {
        guard var wait = lockWait else { return }
        wait.hasLongCommandEnded = true
        phase = .awaitingLocks(wait)
    }

    // MARK: Preparing

    private func beginAttempt() {
        requests.cancelAll()
        refusal = nil
        resetAttempt(to: .copying)
        requests.write(.begin(receiver: receiver.id.rawValue, keys)) { [self] outcome in
            guard case .integers(let numbers) = outcome, numbers.count == 2, let number = numbers[0], let code = numbers[1],
                let reached = KeyTransfer.Stage(rawValue: UInt8(clamping: code))
            else { return retryLater() }
            attempt = UInt64(clamping: number)
            stage = reached
            switch reached {
            case .copying, .handingOver: prepareReceiver()
            case .handedOver: removeRows(after: 0)
            case .finished, .calledOff: stop()
            }
        }
    }

    private func prepareReceiver() {
        writeToReceiver(.prepare(attempt: attempt, keys)) { [self] outcome in
            guard outcome != .failed(.locked) else { return retryLater() }
            if outcome == .integer(1) {
                // The receiver serves the keys. Unless the last attempt gave them to it, it got them in another way, such as from a backup.
                guard stage == .handingOver else { return stopWithRefusal(.shardNotEmpty) }
                return removeRows(after: 0)
            }
            guard stage == .handingOver else { return beginCopy() }
            requests.write(.takeBack(receiver: receiver.id.rawValue, attempt: attempt)) { [self] _ in
                stage = .copying
                beginCopy()
            }
        }
    }

    /// Starts to copy rows. The receiver of a split first gets the function libraries, and that of a merge first deletes the rows that
    /// earlier attempts have copied.
    private func beginCopy(clearingAfter id: UInt64 = 0) {
        guard access.isMerge else { return copyLibraries { [self] in nextStep() } }
        writeToReceiver(.clear(attempt: attempt, after: rowPass.position(after: id, access.readReceiver))) { [self] outcome in
            guard case .integer(let next) = outcome else { return wait { $0.beginCopy(clearingAfter: id) } }
            if next == 0 { nextStep() } else { beginCopy(clearingAfter: UInt64(clamping: next)) }
        }
    }

    // MARK: Copying

    private func nextStep() {
        if !reader.outbox.isEmpty { return send(reader.outbox.take(byteCount: reader.sizes.byteCount)) }
        if !isHandedOver { updateThrottle() }
        switch reader.takeNextStep(isHandedOver: isHandedOver) {
        case .read(let read): reader.perform(read) { [self] in nextStep() }
        case .handOver: handOver()
        case .finish: if access.isMerge { openReceiver() } else { copyLibraries { [self] in copyAbsentKeys { [self] in openReceiver() } } }
        }
    }

    private func updateThrottle() {
        let heldWrites: Bool = holdsWrites
        reader.updateThrottle(at: timing.now)
        if heldWrites != holdsWrites { timing.requestIteration() }
    }

    /// Writes rows to the receiver. Later rows wait until it has acknowledged these, since a retry may write the same rows twice.
    private func send(_ rows: [TransferredRow], withOrders: Bool = true) {
        let sentAt: Instant = timing.now
        let onReply: TransferAccess.Completion = { [weak self] reply in
            guard let self else { return }
            if withOrders, reply == .failed(.featureLevelNotReached(.v4)) { return send(rows, withOrders: false) }
            received(reply, for: rows, sentAt: sentAt)
        }
        requests.writeToReceiver(.put(attempt: attempt, withOrders ? rows : rows.map(Self.withoutOrder)), onReply: onReply)
    }

    /// Returns the row without the element order of a small collection, which a receiver below feature level 4 can't read.
    private static func withoutOrder(_ row: TransferredRow) -> TransferredRow {
        guard case .collection(let key, var collection, let expiresAt, let isNew, let modifiedSlot) = row else { return row }
        collection.order = nil
        return .collection(key: key, collection, expiresAt: expiresAt, isNew: isNew, modifiedSlot: modifiedSlot)
    }

    private func received(_ reply: ServiceReply, for rows: [TransferredRow], sentAt: Instant) {
        switch reply {
        case .outcome(.done):
            retryCount = 0
            let clientsWait: Bool = holdsWrites || isHandedOver
            reader.sizes.stepSize.recordWrite(rows, in: timing.now - sentAt, clientsWait: clientsWait)
            if reader.sizes.stepSize.needsProbe, !isHandedOver { send([]) } else { nextStep() }
        case .outcome(.failed(.locked)): wait(Self.lockedRetryDelay) { $0.send(rows) }
        case .outcome: retryLater()
        case .failed:
            retryCount += 1
            reader.sizes.stepSize.reset()
            releaseWrites()
            guard retryCount <= (isHandedOver ? Self.retriesAfterHandOverMax : Self.retriesMax) else { return beginAttempt() }
            wait { $0.send(rows) }
        }
    }

    /// Sends a write without rows, and measures the round trip to the receiver with it.
    private func writeToReceiver(_ command: TransferCommand, then: @escaping (Outcome) -> Void) {
        let sentAt: Instant = timing.now
        let measured: (Outcome) -> Void = { [self] outcome in
            reader.sizes.stepSize.recordWrite([], in: timing.now - sentAt, clientsWait: false)
            then(outcome)
        }
        requests.writeToReceiver(command, then: measured)
    }

    /// Sends the function libraries to the receiver, unless this attempt has sent the same ones. Every shard has the same libraries, and
    /// the receiver gets them from this shard until it serves its keys.
    private func copyLibraries(then: @escaping () -> Void) {
        requests.read(.libraries) { [self] outcome in
            guard case .values(let all) = outcome else { return retryLater() }
            let found: [FunctionLibrary] = all.compactMap { $0.flatMap { try? FunctionLibrary(bytes: $0) } }
            guard found != libraries else { return then() }
            libraries = found
            // Send each library by itself, since one log entry might not hold them all.
            send([.load([], .flush)] + found.map { .load([$0], .replace) }, then: then)
        }
    }

    private func send(_ changes: [LibraryChange], then: @escaping () -> Void) {
        guard let first = changes.first else { return then() }
        writeToReceiver(.libraries(attempt: attempt, first)) { [self] _ in send(Array(changes.dropFirst()), then: then) }
    }

    /// Sends the versions that `WATCH` has given to absent keys. These keys are stored only as checksums, and can't be filtered by range,
    /// so the receiver gets all of them.
    private func copyAbsentKeys(then: @escaping () -> Void) {
        requests.read(.absentKeys) { [self] outcome in
            guard case .value(let bytes?) = outcome, let absent = try? AbsentKeys(bytes: bytes) else { return retryLater() }
            guard !absent.versions.isEmpty else { return then() }
            writeToReceiver(.absentKeys(attempt: attempt, absent)) { _ in then() }
        }
    }

    // MARK: Handing over

    private func handOver() {
        invariant(reader.backlog.hasReadScannedKeys && reader.outbox.isEmpty, "every key has been copied once before the hand-over")
        if !reader.throttle.isDraining { releaseWrites() }
        // Wait for a script that is in overtime. It would run in vain, and the commands behind it would miss the keys' move.
        guard !access.hasLongScript() else { return wait { $0.nextStep() } }
        requests.write(.handOver(receiver: receiver.id.rawValue, attempt: attempt)) { [self] outcome in
            guard outcome != .failed(.locked) else { return awaitLocks() }
            // Release held writes after any other outcome. If a transaction's decision is overdue, holding them would not bring it sooner.
            releaseWrites()
            phase = .copying
            guard outcome != .failed(.undecided) else { return wait(Self.undecidedRetryDelay) { $0.nextStep() } }
            guard case .integers(let numbers) = outcome, numbers.count == 2 else { return retryLater() }
            stage = .handingOver
            phase = .handedOver(time: UInt64(clamping: numbers[0] ?? 0), slotsUsed: UInt64(clamping: numbers[1] ?? 0))
            nextStep()
        }
    }

    /// Tries the hand-over again later, and meanwhile keeps copying what long commands write. If one long command follows another, new
    /// writes have to wait.
    private func awaitLocks() {
        let current: LockWait = lockWait ?? LockWait(since: timing.now)
        phase = .awaitingLocks(current)
        reader.throttle.isDraining = current.shouldHoldWrites(at: timing.now, holdMax: writeHoldMax)
        wait { $0.nextStep() }
    }

    /// Tells the receiver to serve the keys. It gets this shard's current time, so that keys which have expired during the hand-over are
    /// gone for its first command.
    private func openReceiver() {
        guard case .handedOver(let time, let slotsUsed) = phase, reader.outbox.isEmpty else {
            violated("the receiver opens only after the hand-over, and with all rows that were read")
        }
        let command: TransferCommand = .open(attempt: attempt, time: max(time, access.time()), slotsBefore: slotsUsed)
        writeToReceiver(command) { [self] _ in removeRows(after: 0) }
    }

    private func removeRows(after id: UInt64) {
        stage = .handedOver
        resetAttempt(to: .removingRows)
        requests.write(.remove(receiver: receiver.id.rawValue, after: rowPass.position(after: id, access.read))) { [self] outcome in
            guard case .integer(let next) = outcome else { return retryLater() }
            guard next == 0 else { return removeRows(after: UInt64(clamping: next)) }
            stage = .finished
            stop()
        }
    }

    // MARK: Failures and retries

    private func handle(_ failure: TransferRequests.Failure) {
        switch failure {
        case .transient: retryLater()
        case .needsUpgrade: retryLater(after: Self.upgradeRetryDelay)
        case .refused(let reason): stopWithRefusal(reason)
        }
    }

    private func stopWithRefusal(_ failure: CommandFailure) {
        refusal = failure
        stop()
    }

    private func retryLater(after delay: TimeSpan = KeySender.retryDelay) {
        releaseWrites()
        wait(delay) { $0.beginAttempt() }
    }

    /// Calls `then` after the delay, unless the attempt ends first.
    private func wait(_ delay: TimeSpan = KeySender.retryDelay, then: @escaping (KeySender) -> Void) {
        requests.schedule(after: delay) { [weak self] in if let self { then(self) } }
    }

    private func resetAttempt(to phase: Phase) {
        self.phase = phase
        reader.reset()
        libraries = nil
        retryCount = 0
        releaseWrites()
    }

    private func releaseWrites() {
        if holdsWrites { timing.requestIteration() }
        reader.throttle.reset()
    }
}
