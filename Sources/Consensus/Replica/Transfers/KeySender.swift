package import DecreeCommands
import DecreeInvariants
package import DecreePaxos
package import DecreeRows
package import DecreeShardState
package import DecreeSharding

/// Moves keys of this shard to another one, the receiver, for a split or a merge while both serve clients (docs/internals/moving-keys.md).
/// It runs on this shard's leader. A failure or a new leader starts the move over, as a new attempt with a higher number.
///
/// In each step `TransferRowReader` reads some rows, and the receiver writes them. Keys that change meanwhile are copied again. Once few
/// are left, this shard hands the keys over: it stops serving them, the last changes are copied, and the receiver starts to serve them.
package final class KeySender {
    /// How far this node's current attempt to move the keys has come. A new attempt returns to `copying` from any phase.
    private enum Phase {
        case stopped
        /// The receiver is being prepared, or rows are being copied while this shard still serves the keys.
        case copying
        /// This shard can't stop serving the keys yet, because long commands or transactions have locked some. Changes are still copied
        /// meanwhile.
        case awaitingLocks(LockWait)
        /// No shard serves the keys, and their last changes are being copied. `time` is this shard's expiry clock, and `slotsUsed` its
        /// count of log slots, from when it stopped serving them. The receiver continues from both, so that expired keys stay expired, and
        /// `WATCH` versions never go back.
        case handedOver(time: UInt64, slotsUsed: UInt64)
        /// The receiver serves the keys, and this shard deletes its rows of them.
        case removingRows
    }

    private static let retryDelay: TimeSpan = .milliseconds(100)
    private static let lockedRetryDelay: TimeSpan = .milliseconds(10)
    private static let undecidedRetryDelay: TimeSpan = .milliseconds(1000)
    private static let upgradeRetryDelay: TimeSpan = .milliseconds(1000)
    /// The most retries of a write of rows that fails at the receiver. After that, the transfer starts over.
    private static let retriesMax: Int = 20
    /// The limit is lower once this shard has stopped serving the keys: no shard serves them then, and starting over lets this shard serve
    /// them again sooner.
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
    /// Why the keys can't move until an operator acts. Nil if nothing has ruled the move out.
    package private(set) var refusal: CommandFailure?
    private var phase: Phase = .stopped
    /// The number of the current attempt to move the keys: the slot at which this shard's log has recorded its start.
    private var attempt: UInt64 = 0
    /// How many writes of rows to the receiver have failed in a row.
    private var retryCount: Int = 0
    /// The function libraries (`FUNCTION LOAD`) that the current attempt has sent to the receiver.
    private var libraries: [FunctionLibrary]?

    /// `clientWriteDelayMax` is the longest time for which a client's write is delayed so that the copy can catch up.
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
    /// How many elements have been copied, counting only the collections that are too large for one batch.
    var copiedElementCount: Int { reader.elementCount }

    /// Whether the table has to report each changed key, so that it can be copied again.
    var needsChanges: Bool { isRunning && (stage ?? .copying) < .handedOver }

    /// Whether the leader has to delay the clients' writes to the moving keys, so that the copy can catch up.
    package var holdsWrites: Bool { reader.throttle.holdsUntil != nil }

    /// Whether the clients' writes have been delayed for the longest time allowed, and have to be let through.
    package var hasWriteHoldExpired: Bool { reader.throttle.holdsUntil.map { timing.now >= $0 } ?? false }

    /// Whether the leader has to refuse new locks on the moving keys. They can pass to the receiver only at a moment when none is locked.
    package var refusesNewLocks: Bool { lockWait?.refusesNewLocks(at: timing.now) ?? false }

    package var deadline: Instant { min(requests.deadline, reader.throttle.holdsUntil ?? .distantFuture) }

    private var isRunning: Bool { if case .stopped = phase { false } else { true } }
    private var isHandedOver: Bool { if case .handedOver = phase { true } else { false } }
    private var lockWait: LockWait? { if case .awaitingLocks(let wait) = phase { wait } else { nil } }

    // MARK: Starting, stopping, and events from the replica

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

    /// Stops the transfer for good. This changes only the state in memory: the cancellation has to be in the log already.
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

    /// Queues changed keys to be copied again. After a flush, or if `changes` is nil because any key may have changed, the copy starts
    /// over.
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

    // MARK: Preparing the receiver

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
                // The receiver already serves the keys. That is right if the previous attempt had reached its last stage. Otherwise the
                // receiver got the keys in another way, such as from a backup, and the move must not overwrite them.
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

    /// Starts to copy rows. In a split, it first sends the function libraries. In a merge, it first has the receiver delete the rows that
    /// earlier attempts have copied.
    private func beginCopy(clearingAfter id: UInt64 = 0) {
        guard access.isMerge else { return copyLibraries { [self] in nextStep() } }
        writeToReceiver(.clear(attempt: attempt, after: rowPass.position(after: id, access.readReceiver))) { [self] outcome in
            guard case .integer(let next) = outcome else { return wait { $0.beginCopy(clearingAfter: id) } }
            if next == 0 { nextStep() } else { beginCopy(clearingAfter: UInt64(clamping: next)) }
        }
    }

    // MARK: Copying rows, libraries and watch versions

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

    /// Writes rows to the receiver. Later rows wait until it has acknowledged these, since a retry of this write could otherwise overwrite
    /// them.
    private func send(_ rows: [TransferredRow], withOrders: Bool = true) {
        let sentAt: Instant = timing.now
        let onReply: TransferAccess.Completion = { [weak self] reply in
            guard let self else { return }
            if withOrders, reply == .failed(.featureLevelNotReached(.v4)) { return send(rows, withOrders: false) }
            received(reply, for: rows, sentAt: sentAt)
        }
        requests.writeToReceiver(.put(attempt: attempt, withOrders ? rows : rows.map(Self.withoutOrder)), onReply: onReply)
    }

    /// Returns the row without the recorded order of a small collection's elements. A receiver below feature level 4 can't decode that
    /// field.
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

    /// Sends a control command, which carries no rows, to the receiver. Its round trip also serves as a measurement of the network latency.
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

    /// Sends the version numbers that `WATCH` has given to keys that do not exist. Such keys are stored only as checksums, and can't be
    /// filtered by range, so the receiver gets all of them.
    private func copyAbsentKeys(then: @escaping () -> Void) {
        requests.read(.absentKeys) { [self] outcome in
            guard case .value(let bytes?) = outcome, let absent = try? AbsentKeys(bytes: bytes) else { return retryLater() }
            guard !absent.versions.isEmpty else { return then() }
            writeToReceiver(.absentKeys(attempt: attempt, absent)) { _ in then() }
        }
    }

    // MARK: Handing the keys over to the receiver

    private func handOver() {
        invariant(reader.backlog.hasReadScannedKeys && reader.outbox.isEmpty, "every key has been copied once before the hand-over")
        if !reader.throttle.isDraining { releaseWrites() }
        // Wait for a running script that has earned time beyond its limit. If its keys moved now, its work would be lost, and the commands
        // queued behind it would still be at this shard after their keys have left.
        guard !access.hasLongScript() else { return wait { $0.nextStep() } }
        requests.write(.handOver(receiver: receiver.id.rawValue, attempt: attempt)) { [self] outcome in
            guard outcome != .failed(.locked) else { return awaitLocks() }
            // Let the delayed writes through after any other outcome. If the keys are locked by a transaction that is overdue to commit or
            // abort, delaying writes would not end it sooner.
            releaseWrites()
            phase = .copying
            guard outcome != .failed(.undecided) else { return wait(Self.undecidedRetryDelay) { $0.nextStep() } }
            guard case .integers(let numbers) = outcome, numbers.count == 2 else { return retryLater() }
            stage = .handingOver
            phase = .handedOver(time: UInt64(clamping: numbers[0] ?? 0), slotsUsed: UInt64(clamping: numbers[1] ?? 0))
            nextStep()
        }
    }

    /// Tries again later to hand the locked keys over, and meanwhile keeps copying their changes. If the wait lasts too long, it delays new
    /// writes, since one long command after another could keep the keys locked forever.
    private func awaitLocks() {
        let current: LockWait = lockWait ?? LockWait(since: timing.now)
        phase = .awaitingLocks(current)
        reader.throttle.isDraining = current.shouldHoldWrites(at: timing.now, holdMax: writeHoldMax)
        wait { $0.nextStep() }
    }

    /// Tells the receiver to start serving the keys. The command carries this shard's current time, so that keys which expired while no
    /// shard served them are gone for the receiver's first command.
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

    /// Calls `then` after the delay, unless the transfer is stopped or starts over first.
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
