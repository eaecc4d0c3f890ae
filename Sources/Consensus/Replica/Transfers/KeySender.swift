package import Commands
internal import DequeModule
import Invariants
package import Paxos
package import Rows
package import ShardState
package import Sharding

/// Moves keys of this shard to another one while both serve (docs/internals/moving-keys.md). It runs where this shard's leader is. The next leader
/// begins a new attempt.
///
/// Each step reads some rows, and has the other shard write them. Keys that change meanwhile are copied again. Once few are left,
/// this shard hands the keys over: it refuses them from then on, the last changes follow, and the other shard serves them.
package final class KeySender {
    private typealias NewCollection = (key: [UInt8], row: TransferredRow, collection: Collection)

    private var stepSize: StepSize { didSet { elementBatch.max = stepSize.elementCount } }
    private var bytesAtOnce: Int { stepSize.byteCount }
    /// A collection with fewer elements is copied whole, and again after each change.
    private static let firstElementsMax: Int = 256
    /// Beyond this many, changed keys are copied first, which bounds their memory.
    private static let changedKeysMax: Int = 65_536
    private static let scannedAtOnce = 1024
    private static let pause = TimeSpan.milliseconds(100)
    private static let pauseForLocks: TimeSpan = .milliseconds(10)
    private static let pauseForDecision: TimeSpan = .milliseconds(1000)
    private static let pauseForUpgrade: TimeSpan = .milliseconds(1000)
    /// A write that the receiver refuses is retried this many times. While no shard serves the keys, a new attempt gives them back sooner.
    private static let triesMax = 20
    private static let triesWhileHandingOver = 2

    let receiver: ShardDescription
    let keys: KeyBounds
    let access: TransferAccess
    private let timing: any TimingPort
    private let firstElementCount: Int

    /// Nil if no transfer has begun, as far as this node knows.
    package private(set) var stage: KeyTransfer.Stage?
    private(set) var copiedCount = 0
    /// Of the collections that take several steps.
    private(set) var copiedElementCount: Int = 0
    /// Why the keys can't move.
    package private(set) var refusal: CommandFailure?
    private(set) var isRunning = false
    /// Answers to what an earlier run has asked are ignored.
    private var run = 0
    private var attempt: UInt64 = 0
    private var waiting: (until: Instant, then: () -> Void)?
    private var tries = 0

    /// Keys of rows with higher ids have not been looked at yet. Nil once all have been.
    private var scannedUpTo: UInt64?
    private let pass: RowPass = RowPass()
    /// Keys that the scan has found.
    private var unread: Deque<[UInt8]> = []
    private var changedKeys: UniqueQueue<[UInt8]> = UniqueQueue()
    /// This many of the first `changedKeys` had changed before the scan ended. Some of them have never been copied.
    private var changedDuringScan: Int = 0
    /// Some rows from the beginning of the attempt have not been copied yet.
    private var isFirstPass: Bool = true
    /// The last step has read all changed keys. Each of them might have been a large collection.
    private var hasReadChangedKeys: Bool = false
    private var keyBatch: BatchSize = BatchSize(count: 16, max: 512)
    private var elementBatch: BatchSize
    private var collections: CopiedCollections = CopiedCollections()
    /// The libraries that this attempt has sent to the receiver.
    private var libraries: [FunctionLibrary]?
    private var throttle: WriteThrottle
    private var outbox: Outbox = Outbox()
    /// Nil unless long commands have kept this attempt from handing the keys over.
    private var lockWait: LockWait?
    private let holdMax: TimeSpan
    /// This attempt has handed the keys over: what is copied now is their last state.
    private var isHandedOver = false
    private var time: UInt64 = 0
    private var slotsUsed: UInt64 = 0

    /// A write of a client is held back for `holdMax` at most.
    package init(
        _ receiver: ShardDescription, _ access: TransferAccess, _ timing: any TimingPort, limits: ShardLimits, holdMax: TimeSpan,
        electionTimeout: TimeSpan
    ) {
        stepSize = StepSize(limits, electionTimeout: electionTimeout)
        firstElementCount = min(limits.movedElementsMax, Self.firstElementsMax)
        elementBatch = BatchSize(count: firstElementCount, max: limits.movedElementsMax)
        throttle = WriteThrottle(holdMax: holdMax)
        self.holdMax = holdMax
        self.receiver = receiver
        keys = KeyBounds(receiver.keys)
        self.access = access
        self.timing = timing
    }

    /// Whether the table has to report each change.
    var needsChanges: Bool { isRunning && (stage ?? .copying) < .handedOver }

    /// Whether the leader has to hold writes of the moving keys back.
    package var holdsWrites: Bool { throttle.holdsUntil != nil }

    /// Whether the leader has to refuse new locks on the moving keys, so that the hand-over finds them free.
    package var barsLocks: Bool { !isHandedOver && lockWait?.barsLocks(at: timing.now) == true }

    package var deadline: Instant { min(waiting?.until ?? .distantFuture, throttle.holdsUntil ?? .distantFuture) }

    /// What this shard's log says of the transfer.
    func found(_ stage: KeyTransfer.Stage) {
        guard !isRunning else { return }
        self.stage = stage
        start()
    }

    package func start() {
        guard !isRunning, stage != .finished, stage != .calledOff else { return }
        isRunning = true
        begin()
    }

    func stop() {
        run += 1
        isRunning = false
        waiting = nil
        resetAttempt()
    }

    /// The log says so.
    func callOff() {
        stage = .calledOff
        stop()
    }

    /// Whether writes have been held back for as long as they may.
    package var isHoldOver: Bool { throttle.holdsUntil.map { timing.now >= $0 } ?? false }

    package func endHold() { throttle.endHold() }

    package func tick() {
        if barsLocks, access.hasLocks(keys) { lockWait?.extendBar(at: timing.now) }
        guard let (until, then) = waiting, timing.now >= until else { return }
        waiting = nil
        then()
    }

    /// Nil if any key may have changed.
    package func changed(_ changes: KeyChanges?) {
        guard needsChanges else { return }
        guard let changes, !changes.isFlushed else { return begin() }
        // The first pass ends however much changes behind it, unless a collection grows ahead of it.
        let isThrottled = !isFirstPass || changedKeys.count > Self.changedKeysMax
        for change in changes.changes where keys.contains(change.key) {
            if changedKeys.append(change.key), isThrottled { throttle.added(1, perStep: keyBatch.count) }
        }
        for change in changes.elements {
            let effect = collections.note(change)
            if effect == .aheadOfCopy || effect == .copiedAgain && isThrottled { throttle.added(1, perStep: elementBatch.count) }
            if effect == .copiedAgain, let key = collections.dropIfOutdated(change.collection, slack: 4 * elementBatch.max) {
                _ = changedKeys.append(key)
            }
        }
    }

    private func resetAttempt() {
        (unread, changedKeys, collections, outbox) = ([], UniqueQueue(), CopiedCollections(), Outbox())
        (isFirstPass, hasReadChangedKeys, isHandedOver) = (true, false, false)
        (scannedUpTo, changedDuringScan) = (0, 0)
        stepSize.reset()
        (libraries, lockWait) = (nil, nil)
        tries = 0
        releaseWrites()
    }

    private func releaseWrites() {
        if holdsWrites { timing.requestIteration() }
        throttle.reset()
    }

    // MARK: Asking the shards

    private func retryLater(after pause: TimeSpan = KeySender.pause) {
        releaseWrites()
        wait(pause) { $0.begin() }
    }

    /// Calls `then` after the pause, unless another run has begun.
    private func wait(_ pause: TimeSpan = KeySender.pause, then: @escaping (KeySender) -> Void) {
        let current = run
        waiting = (timing.now + pause, { [weak self] in if let self, run == current { then(self) } })
        timing.requestIteration()
    }

    /// Calls `then` with the outcome, unless another run has begun. Without an outcome, a new attempt begins later.
    private func handle(_ then: @escaping (Outcome) -> Void) -> (ServiceReply) -> Void {
        let current = run
        return { [weak self] reply in
            guard let self, run == current else { return }
            if reply == .failed(.below(.v3)) { return retryLater(after: Self.pauseForUpgrade) }
            guard case .outcome(let outcome) = reply else { return retryLater() }
            if case .failed(let failure) = outcome {
                if failure == .locked || failure == .undecided { return then(outcome) }
                guard failure == .shardNotEmpty || failure == .keysElsewhere else { return retryLater() }
                return refuse(failure)
            }
            then(outcome)
        }
    }

    private func refuse(_ failure: CommandFailure) {
        refusal = failure
        stop()
    }

    private func write(_ command: TransferCommand, then: @escaping (Outcome) -> Void) { access.write(command, completion: handle(then)) }

    private func read(_ query: Query, then: @escaping (Outcome) -> Void) { access.read(query, handle(then)) }

    private func writeToReceiver(_ command: TransferCommand, then: @escaping (Outcome) -> Void) {
        let sentAt = timing.now
        let completion = handle { [self] outcome in
            stepSize.sent([], in: timing.now - sentAt, clientsWait: false)
            then(outcome)
        }
        access.writeToReceiver(command, completion: completion)
    }

    // MARK: An attempt

    private func begin() {
        run += 1
        waiting = nil
        refusal = nil
        resetAttempt()
        write(.begin(receiver: receiver.id.rawValue, keys)) { [self] outcome in
            guard case .integers(let numbers) = outcome, numbers.count == 2, let number = numbers[0], let code = numbers[1],
                let reached = KeyTransfer.Stage(rawValue: UInt8(clamping: code))
            else { return retryLater() }
            (attempt, stage) = (UInt64(clamping: number), reached)
            switch reached {
            case .copying, .handingOver: prepare()
            case .handedOver: removeRows(after: 0)
            case .finished, .calledOff: stop()
            }
        }
    }

    private func prepare() {
        writeToReceiver(.prepare(attempt: attempt, keys)) { [self] outcome in
            guard outcome != .failed(.locked) else { return retryLater() }
            if outcome == .integer(1) {
                // The last attempt had finished. Without one, the shard got its keys in another way, such as from a backup.
                guard stage == .handingOver else { return refuse(.shardNotEmpty) }
                return removeRows(after: 0)
            }
            guard stage == .handingOver else { return beginCopy() }
            write(.takeBack(receiver: receiver.id.rawValue, attempt: attempt)) { [self] _ in
                stage = .copying
                beginCopy()
            }
        }
    }

    /// The receiver of a merge has yet to delete what earlier attempts have copied.
    private func beginCopy(clearingAfter id: UInt64 = 0) {
        guard access.isMerge else { return copyLibraries { [self] in nextStep() } }
        writeToReceiver(.clear(attempt: attempt, after: pass.position(after: id, access.readReceiver))) { [self] outcome in
            guard case .integer(let next) = outcome else { return wait { $0.beginCopy(clearingAfter: id) } }
            if next == 0 { nextStep() } else { beginCopy(clearingAfter: UInt64(clamping: next)) }
        }
    }

    /// Every shard has the same function libraries. The receiver gets them from here until it serves its keys.
    private func copyLibraries(then: @escaping () -> Void) {
        read(.libraries) { [self] outcome in
            guard case .values(let all) = outcome else { return retryLater() }
            let found = all.compactMap { $0.flatMap { try? FunctionLibrary(bytes: $0) } }
            guard found != libraries else { return then() }
            libraries = found
            // One entry might not hold them all.
            send([.load([], .flush)] + found.map { .load([$0], .replace) }, then: then)
        }
    }

    private func send(_ changes: [LibraryChange], then: @escaping () -> Void) {
        guard let first = changes.first else { return then() }
        writeToReceiver(.libraries(attempt: attempt, first)) { [self] _ in send(Array(changes.dropFirst()), then: then) }
    }

    /// Rows that were never copied come before changed ones. Otherwise hot keys would starve them.
    private func nextStep() {
        if !outbox.isEmpty { return send(outbox.take(byteCount: bytesAtOnce)) }
        if !isHandedOver { beginStep() }
        if changedKeys.count > Self.changedKeysMax { return readChangedKeys() }
        if !unread.isEmpty { return readScannedKeys() }
        if let scannedUpTo { return scan(after: scannedUpTo) }
        if collections.hasUnfinished() { return copy(collections.nextUnfinished(elementCount: elementBatch.count)) }
        if changedDuringScan > 0 { return readChangedKeys() }
        isFirstPass = false
        // The same keys change again and again. Only their own commands wait from here on.
        if throttle.isStalled { return handOver() }
        if let growing = collections.nextGrowing(elementCount: elementBatch.count) { return copy([growing]) }
        if collections.changedCount > elementBatch.count { return readChangedElements() }
        if changedKeys.count > (hasReadChangedKeys ? keyBatch.count : 0) { return readChangedKeys() }
        // What is left takes one or two more steps.
        if !isHandedOver { return handOver() }
        if !changedKeys.isEmpty { return readChangedKeys() }
        if collections.changedCount > 0 { return readChangedElements() }
        if access.isMerge { open() } else { copyLibraries { [self] in copyAbsentKeys { [self] in open() } } }
    }

    /// Only checksums name these keys, so the receiver gets the versions of all.
    private func copyAbsentKeys(then: @escaping () -> Void) {
        read(.absentKeys) { [self] outcome in
            guard case .value(let bytes?) = outcome, let absent = try? AbsentKeys(bytes: bytes) else { return retryLater() }
            guard !absent.versions.isEmpty else { return then() }
            writeToReceiver(.absentKeys(attempt: attempt, absent)) { _ in then() }
        }
    }

    private func beginStep() {
        let held = holdsWrites
        let isFirstCopy = isFirstPass || collections.hasUnfinished()
        throttle.beginStep(backlog: isFirstCopy ? nil : changedKeys.count + collections.backlog, at: timing.now)
        if held != holdsWrites { timing.requestIteration() }
    }

    private func scan(after id: UInt64) {
        read(.scan(after: pass.position(after: id, access.read), count: Self.scannedAtOnce, pattern: nil, in: nil)) { [self] outcome in
            guard case .page(let next, let found) = outcome else { return retryLater() }
            scannedUpTo = next == 0 ? nil : next
            unread += found.filter { keys.contains($0) && !changedKeys.contains($0) }
            if next == 0 { changedDuringScan = changedKeys.count }
            nextStep()
        }
    }

    private func handOver() {
        invariant(scannedUpTo == nil && unread.isEmpty && outbox.isEmpty, "every key has been copied once before the hand-over")
        if !throttle.isDraining { releaseWrites() }
        write(.handOver(receiver: receiver.id.rawValue, attempt: attempt)) { [self] outcome in
            guard outcome != .failed(.locked) else { return awaitLongCommands() }
            releaseWrites()
            // No write that is held back would bring an overdue decision sooner.
            lockWait = nil
            guard outcome != .failed(.undecided) else { return wait(Self.pauseForDecision) { $0.nextStep() } }
            guard case .integers(let numbers) = outcome, numbers.count == 2 else { return retryLater() }
            (time, slotsUsed) = (UInt64(clamping: numbers[0] ?? 0), UInt64(clamping: numbers[1] ?? 0))
            (stage, isHandedOver) = (.handingOver, true)
            nextStep()
        }
    }

    package func longCommandHasEnded() { lockWait?.hasSeenAnEnd = true }

    /// The copy goes on following their steps. If they keep following each other, new writes have to wait.
    private func awaitLongCommands() {
        let current: LockWait = lockWait ?? LockWait(since: timing.now)
        (lockWait, throttle.isDraining) = (current, current.needsHolds(at: timing.now, holdMax: holdMax))
        wait { $0.nextStep() }
    }

    /// Keys that have expired during the hand-over are gone for the receiver's first command.
    private func open() {
        invariant(isHandedOver && outbox.isEmpty, "the receiver opens only after the hand-over, and with all rows that were read")
        let command = TransferCommand.open(attempt: attempt, time: max(time, access.time()), slotsBefore: slotsUsed)
        writeToReceiver(command) { [self] _ in removeRows(after: 0) }
    }

    private func removeRows(after id: UInt64) {
        stage = .handedOver
        resetAttempt()
        write(.remove(receiver: receiver.id.rawValue, after: pass.position(after: id, access.read))) { [self] outcome in
            guard case .integer(let next) = outcome else { return retryLater() }
            guard next == 0 else { return removeRows(after: UInt64(clamping: next)) }
            stage = .finished
            stop()
        }
    }

    // MARK: Copying

    private func readScannedKeys() {
        let names = Array(unread.prefix(keyBatch.count))
        unread.removeFirst(names.count)
        readRows(names)
    }

    private func readChangedKeys() {
        let names = changedKeys.removeFirst(atMost: keyBatch.count)
        hasReadChangedKeys = changedKeys.isEmpty
        changedDuringScan = max(changedDuringScan - names.count, 0)
        readRows(names)
    }

    private func readRows(_ names: [[UInt8]]) {
        read(.movingRows(keys: names)) { [self] outcome in
            guard case .items(let answers) = outcome, case .items(let items) = answers.first, case .integers(let slots) = answers.last,
                items.count == names.count, slots.count == names.count
            else { return retryLater() }
            var new: [NewCollection] = []
            for (key, (row, number)) in zip(names, zip(items.map(FoundRow.init), slots)) {
                let slot = number.map { UInt64(clamping: $0) }
                let id: UInt64? = if case .collection(let collection)? = row?.content { collection.id } else { nil }
                let isNew = !collections.confirm(key, has: id)
                switch row?.content {
                case nil: outbox.append(.removed(key: key))
                case .string(let value): outbox.append(.string(key: key, value: value, expiresAt: row?.expiresAt, modifiedSlot: slot))
                case .collection(let collection):
                    let part = TransferredRow.collection(key: key, collection, expiresAt: row?.expiresAt, isNew: isNew, modifiedSlot: slot)
                    if isNew { new.append((key, part, collection)) } else { outbox.append(part) }
                }
            }
            copiedCount += names.count
            readCollections(new) { [self] in
                keyBatch.adapt(to: names.count, of: outbox.byteCount, bytesAtOnce: bytesAtOnce)
                nextStep()
            }
        }
    }

    /// Small collections are copied whole. Larger ones continue from where their first elements end.
    private func readCollections(_ new: [NewCollection], then: @escaping () -> Void) {
        guard !new.isEmpty else { return then() }
        readElements(new.map { ($0.collection.id, .all, firstElementCount) }) { [self] found in
            var unreadCount = 0
            for ((key, row, collection), elements) in zip(new, found) {
                outbox.append(row)
                outbox.append(elements.map { .init(subkey: $0.subkey, value: $0.value) }, of: key, partBytesMax: bytesAtOnce)
                guard elements.count == firstElementCount, let last = elements.last else { continue }
                collections.add(collection, key: key, next: last.subkey + [0])
                unreadCount += CopiedCollections.size(of: collection)
            }
            // The step that has found them counts too, and the last one is seldom full. With less, replacing one collection again and again
            // could keep the copy busy without any debt.
            if !isFirstPass, unreadCount > 0 { throttle.added(unreadCount + 2 * elementBatch.count, perStep: elementBatch.count) }
            then()
        }
    }

    private func copy(_ parts: [CopiedCollections.Unfinished]) {
        hasReadChangedKeys = false
        readElements(parts.map { ($0.id, ElementRange(from: $0.next, to: ElementRange.all.upper), $0.limit) }) { [self] found in
            for (part, elements) in zip(parts, found) {
                copiedElementCount += elements.count
                collections.advance(
                    part.id, by: elements.count, to: elements.count == part.limit ? elements.last.map { $0.subkey + [0] } : nil)
                outbox.append(elements.map { .init(subkey: $0.subkey, value: $0.value) }, of: part.key, partBytesMax: bytesAtOnce)
            }
            elementBatch.adapt(to: found.reduce(0) { $0 + $1.count }, of: outbox.byteCount, bytesAtOnce: bytesAtOnce)
            nextStep()
        }
    }

    private func readChangedElements() {
        let taken = collections.takeChanges(atMost: elementBatch.count)
        readElements(taken.map { ($1.collection, ElementRange(from: $1.subkey, to: $1.subkey + [0]), 1) }) { [self] found in
            var start = 0
            for end in taken.indices where end + 1 == taken.count || taken[end + 1].key != taken[end].key {
                outbox.append(
                    (start...end).map { .init(subkey: taken[$0].change.subkey, value: found[$0].first?.value) }, of: taken[end].key,
                    partBytesMax: bytesAtOnce)
                start = end + 1
            }
            elementBatch.adapt(to: taken.count, of: outbox.byteCount, bytesAtOnce: bytesAtOnce)
            nextStep()
        }
    }

    /// Reads parts of collections, all as of one slot.
    private func readElements(
        _ parts: [(collection: UInt64, range: ElementRange, limit: Int)], then: @escaping ([[Element]]) -> Void
    ) {
        let queries = parts.map { Command.query(.elements(of: $0.collection, $0.range, limit: $0.limit)) }
        read(.transaction(Transaction(conditions: [], commands: queries))) { [self] outcome in
            guard case .transaction(let outcomes?) = outcome, outcomes.count == parts.count else { return retryLater() }
            then(outcomes.map { [Element]($0) ?? [] })
        }
    }

    /// A retry may write the same rows twice. The next rows wait for their acknowledgement.
    private func send(_ rows: [TransferredRow]) {
        let (current, sentAt) = (run, timing.now)
        access.writeToReceiver(.put(attempt: attempt, rows)) { [weak self] reply in
            guard let self, run == current else { return }
            switch reply {
            case .outcome(.done):
                tries = 0
                let clientsWait = holdsWrites || isHandedOver
                stepSize.sent(rows, in: timing.now - sentAt, clientsWait: clientsWait)
                if stepSize.needsProbe, !isHandedOver { send([]) } else { nextStep() }
            case .outcome(.failed(.locked)): wait(Self.pauseForLocks) { $0.send(rows) }
            case .outcome: retryLater()
            case .failed:
                tries += 1
                stepSize.reset()
                releaseWrites()
                guard tries <= (isHandedOver ? Self.triesWhileHandingOver : Self.triesMax) else { return begin() }
                wait { $0.send(rows) }
            }
        }
    }
}
