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
    private enum AttemptPhase {
        case stopped
        /// The receiver is being prepared, or rows are being copied while this shard still serves the keys.
        case copying
        /// This shard can't stop serving the keys yet, because long commands or transactions have locked some. Changes are still copied
        /// meanwhile.
        case awaitingLockRelease(KeyMoveLockWait)
        /// No shard serves the keys, and their last changes are being copied. `time` is this shard's expiry clock when it stopped serving
        /// them, and `slotsUsed` its number of log slots then. The receiver continues from both values, so that expired keys stay expired,
        /// and `WATCH` versions never go back.
        case handedOver(time: UInt64, slotsUsed: UInt64)
        /// The receiver serves the keys, and this shard deletes its rows of them.
        case deletingMovedRows
    }

    private static let retryDelay: TimeSpan = .milliseconds(100)
    private static let retryDelayIfLocked: TimeSpan = .milliseconds(10)
    private static let retryDelayIfTransactionStalled: TimeSpan = .milliseconds(1000)
    /// The most retries of a write of rows that fails at the receiver. After that, the transfer starts over.
    private static let sendRetryLimit: Int = 20
    /// Replaces `sendRetryLimit` once this shard has stopped serving the keys. It is smaller, because no shard serves the keys then, and
    /// starting over lets this shard serve them again.
    private static let sendRetryLimitWhileKeysUnserved: Int = 2

    let receiver: ShardDescription
    let movingKeys: KeyBounds
    private let timing: any TimingPort
    private let clientWriteDelayMax: TimeSpan
    private let requests: TransferRequests
    private let rowReader: TransferRowReader
    private let rowScanLimit = RowScanLimit()

    /// The stage that the transfer has reached. Nil if it has not begun, as far as this node knows.
    package private(set) var replicatedStage: KeyTransfer.Stage?
    /// Why the keys can't move until an operator acts. Nil if nothing has ruled the move out.
    package private(set) var reasonKeysCannotMove: CommandFailure?
    private var attemptPhase: AttemptPhase = .stopped
    /// The number of the current attempt to move the keys: the slot at which this shard's log has recorded its start.
    private var attemptNumber: UInt64 = 0
    /// How many writes to the receiving shard have failed in a row.
    private var sendRetryCount: Int = 0
    /// The function libraries (`FUNCTION LOAD`) that the current attempt has sent to the receiver.
    private var sentLibraries: [FunctionLibrary]?
    /// Whether the receiver's feature level lets it keep count of the copied keys.
    private var canReceiverCountKeys: Bool = false

    /// `clientWriteDelayMax` is the longest time for which a client's write is delayed so that the copy can catch up.
    package init(
        _ receiver: ShardDescription, _ access: KeyMoveOperations, _ timing: any TimingPort, limits: ShardLimits,
        clientWriteDelayMax: TimeSpan,
        electionTimeout: TimeSpan
    ) {
        self.receiver = receiver
        self.timing = timing
        self.clientWriteDelayMax = clientWriteDelayMax
        movingKeys = KeyBounds(receiver.keys)
        requests = TransferRequests(access, timing)
        rowReader = TransferRowReader(
            movingKeys, requests, rowScanLimit, batchSizes: TransferBatchSizes(limits, electionTimeout: electionTimeout),
            throttle: WriteThrottle(writeDelayMax: clientWriteDelayMax))
        requests.onFailure = { [weak self] in self?.handle($0) }
    }

    var endpoints: KeyMoveOperations { requests.endpoints }
    var copiedKeyCount: Int { rowReader.keysReadCount }
    /// How many elements have been copied, counting only the collections that are too large for one batch.
    var copiedElementCount: Int { rowReader.elementsReadCount }

    /// Whether the table has to report each changed key, so that it can be copied again.
    var needsKeyChangeReports: Bool { isRunning && (replicatedStage ?? .copying) < .handedOver }

    /// Whether the leader has to delay the clients' writes to the moving keys, so that the copy can catch up.
    package var delaysClientWrites: Bool { rowReader.throttle.delaysWritesUntil != nil }

    /// Whether the clients' writes have been delayed for the longest time allowed, and have to be let through.
    package var hasClientWriteDelayExpired: Bool { rowReader.throttle.delaysWritesUntil.map { timing.now >= $0 } ?? false }

    /// Whether the leader has to refuse new locks on the moving keys. They can pass to the receiver only at a moment when none is locked.
    package var refusesLocksOnMovingKeys: Bool { handOverLockWait?.refusesNewLocks(at: timing.now) ?? false }

    package var deadline: Instant { min(requests.deadline, rowReader.throttle.delaysWritesUntil ?? .distantFuture) }

    private var isRunning: Bool { if case .stopped = attemptPhase { false } else { true } }
    private var hasHandedOverKeys: Bool { if case .handedOver = attemptPhase { true } else { false } }
    private var handOverLockWait: KeyMoveLockWait? { if case .awaitingLockRelease(let wait) = attemptPhase { wait } else { nil } }

    // MARK: Starting, stopping, and events from the replica

    /// Resumes a transfer that has reached `stage` according to this shard's log.
    func resume(_ stage: KeyTransfer.Stage) {
        guard !isRunning else { return }
        self.replicatedStage = stage
        start()
    }

    package func start() {
        guard !isRunning, replicatedStage != .finished, replicatedStage != .calledOff else { return }
        beginAttempt()
    }

    package func stop() {
        requests.cancelAll()
        resetAttempt(to: .stopped)
    }

    /// Stops the transfer for good. This changes only the state in memory: the cancellation has to be in the log already.
    func markAsCancelled() {
        replicatedStage = .calledOff
        stop()
    }

    package func endClientWriteDelay() { rowReader.throttle.endWriteDelay() }

    package func tick() {
        if refusesLocksOnMovingKeys, endpoints.hasTransactionLocks(movingKeys), var wait = handOverLockWait {
            wait.restartLockRefusalPeriod(at: timing.now)
            attemptPhase = .awaitingLockRelease(wait)
        }
        requests.tick()
    }

    /// Queues changed keys to be copied again. After a flush, or if `changes` is nil (any key may have changed), the copy starts over.
    package func keysChanged(_ changes: KeyChanges?) {
        guard needsKeyChangeReports else { return }
        guard let changes, !changes.isFlushed else { return beginAttempt() }
        rowReader.add(changes)
    }

    package func longCommandHasEnded() {
        guard var wait = handOverLockWait else { return }
        wait.didLongCommandEndDuringWait = true
        attemptPhase = .awaitingLockRelease(wait)
    }

    // MARK: Preparing the receiver

    private func beginAttempt() {
        requests.cancelAll()
        reasonKeysCannotMove = nil
        resetAttempt(to: .copying)
        requests.writeToOwnShard(.begin(receiver: receiver.id.rawValue, movingKeys)) { [self] outcome in
            guard case .integers(let numbers) = outcome, numbers.count == 2, let number = numbers[0], let code = numbers[1],
                let reached = KeyTransfer.Stage(rawValue: UInt8(clamping: code))
            else { return scheduleNewAttempt() }
            attemptNumber = UInt64(clamping: number)
            replicatedStage = reached
            switch reached {
            case .copying, .handingOver:
                // For a merge, read the receiver's feature level first. For a split, read it later: a new shard has one only after its
                // first command.
                if endpoints.isMerge { readReceiverLevel { [self] in prepareReceiver() } } else { prepareReceiver() }
            case .handedOver:
                resetAttempt(to: .deletingMovedRows)
                deleteMovedRows(after: 0)
            case .finished, .calledOff: stop()
            }
        }
    }

    private func readReceiverLevel(then: @escaping () -> Void) {
        requests.readReceiver(.featureLevel) { [self] outcome in
            if case .integer(let level) = outcome { canReceiverCountKeys = level >= FeatureLevel.v8.rawValue }
            then()
        }
    }

    private func prepareReceiver() {
        let keepsSizes = endpoints.isMerge && canReceiverCountKeys
        writeToReceiver(.prepare(attempt: attemptNumber, movingKeys, keepsSizes: keepsSizes)) { [self] outcome in
            guard outcome != .failed(.locked) else { return scheduleNewAttempt() }
            if outcome == .integer(1) {
                // The receiver already serves the keys. That is expected if the previous attempt had reached its last stage. Otherwise the
                // receiver got the keys in another way, such as from a backup, and the move must not overwrite them.
                guard replicatedStage == .handingOver else { return stopWithPermanentFailure(.shardNotEmpty) }
                return beginDeletion()
            }
            guard replicatedStage == .handingOver else { return beginCopy() }
            requests.writeToOwnShard(.resumeServing(receiver: receiver.id.rawValue, attempt: attemptNumber)) { [self] _ in
                replicatedStage = .copying
                beginCopy()
            }
        }
    }

    /// Starts to copy rows. In a split, it first sends the function libraries. In a merge, it first has the receiver delete the rows that
    /// earlier attempts have copied.
    private func beginCopy(clearingAfter id: UInt64 = 0) {
        guard endpoints.isMerge else { return readReceiverLevel { [self] in copyLibraries { [self] in runNextCopyStep() } } }
        writeToReceiver(.clear(attempt: attemptNumber, after: rowScanLimit.nextScanCursor(after: id, endpoints.readReceiver))) {
            [self] outcome in
            guard case .integer(let next) = outcome else { return runAfterDelay { $0.beginCopy(clearingAfter: id) } }
            if next == 0 { runNextCopyStep() } else { beginCopy(clearingAfter: UInt64(clamping: next)) }
        }
    }

    // MARK: Copying rows, libraries and watch versions

    private func runNextCopyStep() {
        if !rowReader.outbox.isEmpty { return send(rowReader.outbox.take(byteCount: rowReader.batchSizes.bytesPerStep)) }
        if !hasHandedOverKeys { updateThrottle() }
        switch rowReader.takeNextStep(isHandedOver: hasHandedOverKeys) {
        case .read(let read): rowReader.perform(read) { [self] in runNextCopyStep() }
        case .handOverKeys: handOverKeys()
        case .finish:
            if endpoints.isMerge {
                tellReceiverToServeKeys()
            } else {
                copyLibraries { [self] in copyWatchVersionsOfAbsentKeys { [self] in tellReceiverToServeKeys() } }
            }
        }
    }

    private func updateThrottle() {
        let heldWrites = delaysClientWrites
        rowReader.updateThrottle(at: timing.now)
        if heldWrites != delaysClientWrites { timing.scheduleEndOfIteration() }
    }

    /// Writes rows to the receiver. Later rows wait until it has acknowledged these, since a retry of this write could otherwise overwrite
    /// them.
    private func send(_ rows: [TransferredRow]) {
        let sentAt = timing.now
        requests.writeToReceiver(
            .put(attempt: attemptNumber, rows), onReply: { [weak self] in self?.handleWriteReply($0, for: rows, sentAt: sentAt) })
    }

    private func handleWriteReply(_ reply: ServiceReply, for rows: [TransferredRow], sentAt: Instant) {
        switch reply {
        case .outcome(.done):
            sendRetryCount = 0
            let clientsWait = delaysClientWrites || hasHandedOverKeys
            rowReader.batchSizes.stepSize.adaptToWrite(rows, roundTrip: timing.now - sentAt, clientsWait: clientsWait)
            if rowReader.batchSizes.stepSize.needsLatencyProbe, !hasHandedOverKeys { send([]) } else { runNextCopyStep() }
        case .outcome(.failed(.locked)): runAfterDelay(Self.retryDelayIfLocked) { $0.send(rows) }
        case .outcome: scheduleNewAttempt()
        case .failed:
            sendRetryCount += 1
            rowReader.batchSizes.stepSize.reset()
            releaseDelayedClientWrites()
            guard sendRetryCount <= (hasHandedOverKeys ? Self.sendRetryLimitWhileKeysUnserved : Self.sendRetryLimit) else {
                return beginAttempt()
            }
            runAfterDelay { $0.send(rows) }
        }
    }

    /// Sends a control command, which carries no rows, to the receiver. Its round trip also serves as a measurement of the network latency.
    private func writeToReceiver(_ command: TransferCommand, then: @escaping (Outcome) -> Void) {
        let sentAt = timing.now
        let measured: (Outcome) -> Void = { [self] outcome in
            rowReader.batchSizes.stepSize.adaptToWrite([], roundTrip: timing.now - sentAt, clientsWait: false)
            then(outcome)
        }
        requests.writeToReceiver(command, then: measured)
    }

    /// Sends the function libraries to the receiver, unless this attempt has sent the same ones. Every shard has the same libraries, and
    /// the receiver gets them from this shard until it serves its keys.
    private func copyLibraries(then: @escaping () -> Void) {
        requests.readOwnTable(.libraries) { [self] outcome in
            guard case .values(let all) = outcome else { return scheduleNewAttempt() }
            let found = all.compactMap { $0.flatMap { try? FunctionLibrary(bytes: $0) } }
            guard found != sentLibraries else { return then() }
            sentLibraries = found
            // Send each library by itself, since one log entry might not hold them all.
            send([.load([], .flush)] + found.map { .load([$0], .replace) }, then: then)
        }
    }

    private func send(_ changes: [LibraryChange], then: @escaping () -> Void) {
        guard let first = changes.first else { return then() }
        writeToReceiver(.libraries(attempt: attemptNumber, first)) { [self] _ in send(Array(changes.dropFirst()), then: then) }
    }

    /// Sends the version numbers that `WATCH` has given to keys that do not exist. Such keys are stored only as checksums, and can't be
    /// filtered by range, so the receiver gets all of them.
    private func copyWatchVersionsOfAbsentKeys(then: @escaping () -> Void) {
        requests.readOwnTable(.absentKeys) { [self] outcome in
            guard case .value(let bytes?) = outcome, let absent = try? AbsentKeys(bytes: bytes) else { return scheduleNewAttempt() }
            guard !absent.versions.isEmpty else { return then() }
            writeToReceiver(.absentKeys(attempt: attemptNumber, absent)) { _ in then() }
        }
    }

    // MARK: Handing the keys over to the receiver

    private func handOverKeys() {
        invariant(
            rowReader.backlog.hasReadAllScannedKeys && rowReader.outbox.isEmpty, "every key has been copied once before the hand-over")
        if !rowReader.throttle.delaysWritesUntilLocksEnd { releaseDelayedClientWrites() }
        // Wait for a script that runs on an extended time limit. If its keys moved now, its work would be lost, and the commands queued
        // behind it would still be at this shard after their keys have left.
        guard !endpoints.isScriptWithExtraTimeRunning() else { return runAfterDelay { $0.runNextCopyStep() } }
        requests.writeToOwnShard(.handOver(receiver: receiver.id.rawValue, attempt: attemptNumber)) { [self] outcome in
            guard outcome != .failed(.locked) else { return awaitLockRelease() }
            // Unless the keys were merely locked, let the delayed writes through. If a transaction that is overdue to commit or abort has
            // locked them, delaying writes would not end it sooner.
            releaseDelayedClientWrites()
            attemptPhase = .copying
            guard outcome != .failed(.undecided) else { return runAfterDelay(Self.retryDelayIfTransactionStalled) { $0.runNextCopyStep() } }
            guard case .integers(let numbers) = outcome, numbers.count == 2 else { return scheduleNewAttempt() }
            replicatedStage = .handingOver
            attemptPhase = .handedOver(time: UInt64(clamping: numbers[0] ?? 0), slotsUsed: UInt64(clamping: numbers[1] ?? 0))
            runNextCopyStep()
        }
    }

    /// Waits a moment before the next attempt to hand over the locked keys, and keeps copying their changes. If the locks last too long, it
    /// also delays new writes, since one long command after another could keep the keys locked forever.
    private func awaitLockRelease() {
        let current = handOverLockWait ?? KeyMoveLockWait(since: timing.now)
        attemptPhase = .awaitingLockRelease(current)
        rowReader.throttle.delaysWritesUntilLocksEnd = current.shouldDelayClientWrites(at: timing.now, holdMax: clientWriteDelayMax)
        runAfterDelay { $0.runNextCopyStep() }
    }

    /// Tells the receiver to start serving the keys. The command carries this shard's current time, so that keys which expired while no
    /// shard served them are gone for the receiver's first command.
    private func tellReceiverToServeKeys() {
        guard case .handedOver(let time, let slotsUsed) = attemptPhase, rowReader.outbox.isEmpty else {
            violated("the receiver opens only after the hand-over, and with all rows that were read")
        }
        let command: TransferCommand = .open(
            attempt: attemptNumber, time: max(time, endpoints.groupClockMilliseconds()), sourceSlotCount: slotsUsed,
            recordsSizes: canReceiverCountKeys)
        writeToReceiver(command) { [self] _ in beginDeletion() }
    }

    /// Starts to delete the moved keys' rows. In a split, it first asks the receiver how many keys it has got, so that this shard's
    /// `DBSIZE` can leave them out until they are deleted.
    private func beginDeletion() {
        replicatedStage = .handedOver
        resetAttempt(to: .deletingMovedRows)
        guard !endpoints.isMerge else { return deleteMovedRows(after: 0) }
        requests.readReceiver(.transfers) { [self] outcome in
            deleteMovedRows(after: 0, sizes: ServiceReply.outcome(outcome).decodedKeyTransfers?.initialTransfer?.copy.sizes ?? [])
        }
    }

    private func deleteMovedRows(after id: UInt64, sizes: [UInt64] = []) {
        let cursor = rowScanLimit.nextScanCursor(after: id, endpoints.readOwnTable)
        let command = TransferCommand.remove(receiver: receiver.id.rawValue, after: cursor, sizes: sizes)
        requests.tryWriteToOwnShard(command) { [weak self] in self?.handleDeletionReply($0) }
    }

    private func handleDeletionReply(_ reply: ServiceReply) {
        switch reply {
        case .failed(.featureLevelNotReached(.v8)): deleteMovedRows(after: 0)
        case .outcome(.integer(0)):
            replicatedStage = .finished
            stop()
        case .outcome(.integer(let next)): deleteMovedRows(after: UInt64(clamping: next))
        default: scheduleNewAttempt()
        }
    }

    // MARK: Failures and retries

    private func handle(_ failure: TransferRequests.Failure) {
        switch failure {
        case .transient: scheduleNewAttempt()
        case .permanent(let reason): stopWithPermanentFailure(reason)
        }
    }

    private func stopWithPermanentFailure(_ failure: CommandFailure) {
        reasonKeysCannotMove = failure
        stop()
    }

    private func scheduleNewAttempt(after delay: TimeSpan = KeySender.retryDelay) {
        releaseDelayedClientWrites()
        runAfterDelay(delay) { $0.beginAttempt() }
    }

    /// Calls `then` after the delay, unless the transfer is stopped or starts over first.
    private func runAfterDelay(_ delay: TimeSpan = KeySender.retryDelay, then: @escaping (KeySender) -> Void) {
        requests.schedule(after: delay) { [weak self] in if let self { then(self) } }
    }

    private func resetAttempt(to phase: AttemptPhase) {
        self.attemptPhase = phase
        rowReader.reset()
        sentLibraries = nil
        sendRetryCount = 0
        releaseDelayedClientWrites()
    }

    private func releaseDelayedClientWrites() {
        if delaysClientWrites { timing.scheduleEndOfIteration() }
        rowReader.throttle.reset()
    }
}
