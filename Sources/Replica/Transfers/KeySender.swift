internal import DequeModule
package import KeyValue
package import Paxos
package import Sharding

/// Moves keys of this shard to another one while both serve (docs/protocol.md, "Moving keys"). It works where this shard's leader is. The next leader
/// begins a new attempt.
///
/// One step follows the other: it reads some rows, and has the other shard write them. Keys that change meanwhile are copied again. Once few are left,
/// this shard hands the keys over: it refuses them from then on, the last changes follow, and the other shard serves them.
package final class KeySender {
    /// How it reaches both shards. `read` reads this node's own table.
    package struct Access {
        package typealias Completion = (ServiceReply) -> Void

        let write: (Mutation, @escaping Completion) -> Void
        let read: (Query, @escaping Completion) -> Void
        let receiver: (Command, @escaping Completion) -> Void

        package init(
            write: @escaping (Mutation, @escaping Completion) -> Void, read: @escaping (Query, @escaping Completion) -> Void,
            receiver: @escaping (Command, @escaping Completion) -> Void
        ) {
            self.write = write
            self.read = read
            self.receiver = receiver
        }
    }

    /// A collection whose elements take several steps.
    private struct CopiedCollection {
        let key: [UInt8]
        /// Elements from here on have not been copied yet. Nil once all have been.
        var next: [UInt8]?
        /// Places that have been copied, and have changed since.
        var changed = UniqueQueue<[UInt8]>()
    }

    private typealias NewCollection = (key: [UInt8], row: TransferredRow, collection: Collection)

    /// One write of the receiver takes so many bytes, or a single larger part.
    private static let bytesAtOnce = 256 << 10
    private static let keysAtOnceMax = 512
    private static let scannedAtOnce = 1024
    private static let pause = TimeSpan.milliseconds(100)
    /// A write that the receiver refuses is sent again so many times. While nobody serves the keys, a new attempt gives them back sooner.
    private static let triesMax = 20
    private static let triesWhileHandingOver = 2

    let receiver: ShardDescription
    private let keys: KeyBounds
    private let access: Access
    private let timing: any TimingPort
    private let elementsAtOnce: Int

    /// Nil if nobody has asked for the keys, as far as this node knows.
    package private(set) var stage: KeyTransfer.Stage?
    private(set) var copiedCount = 0
    /// Why the keys can't move.
    package private(set) var refusal: CommandFailure?
    private(set) var isRunning = false
    /// Answers to what an earlier run has asked are ignored.
    private var run = 0
    private var attempt: UInt64 = 0
    private var waiting: (until: Instant, then: () -> Void)?
    private var tries = 0

    /// Keys whose rows have to be copied.
    private var queue = UniqueQueue<[UInt8]>()
    /// Keys of rows with higher ids have not been looked at yet. Nil once all have been.
    private var scannedUpTo: UInt64?
    /// How many keys at the front of the queue come from that search. Each may be a large collection.
    private var unreadCount = 0
    private var keysAtOnce = 16
    private var collections: [UInt64: CopiedCollection] = [:]
    /// What has been read, and the receiver does not have yet.
    private var outbox: Deque<TransferredRow> = []
    /// This attempt has handed the keys over: what is copied now is their last state.
    private var isHandedOver = false
    private var time: UInt64 = 0
    private var slotsUsed: UInt64 = 0

    package init(_ receiver: ShardDescription, _ access: Access, _ timing: any TimingPort, elementsAtOnce: Int) {
        self.elementsAtOnce = elementsAtOnce
        self.receiver = receiver
        keys = KeyBounds(lower: receiver.keys.lower, upper: receiver.keys.upper)
        self.access = access
        self.timing = timing
    }

    /// Whether the table has to report each change.
    var needsChanges: Bool { isRunning && (stage ?? .copying) < .handedOver }

    package var deadline: Instant { waiting?.until ?? .distantFuture }

    /// What this shard's log says of the transfer.
    func found(_ stage: KeyTransfer.Stage) {
        guard !isRunning else { return }
        self.stage = stage
        if stage < .finished { start() }
    }

    package func start() {
        guard !isRunning, stage != .finished else { return }
        isRunning = true
        begin()
    }

    func stop() {
        run += 1
        isRunning = false
        waiting = nil
        forget()
    }

    package func tick() {
        guard let (until, then) = waiting, timing.now >= until else { return }
        waiting = nil
        then()
    }

    /// Nil if any key may have changed.
    package func changed(_ changes: KeyChanges?) {
        guard needsChanges else { return }
        guard let changes, !changes.isAnew else { return begin() }
        for change in changes.changes where keys.contains(change.key) { queue.append(change.key) }
        for change in changes.elements {
            guard let next = collections[change.collection].map(\.next), next.map(change.place.precedes) ?? true else { continue }
            collections[change.collection]?.changed.append(change.place)
        }
    }

    private func forget() {
        (queue, collections, outbox) = (UniqueQueue(), [:], [])
        scannedUpTo = 0
        unreadCount = 0
        tries = 0
        isHandedOver = false
    }

    // MARK: Asking the shards

    private func beginAgainLater() {
        let current = run
        waiting = (timing.now + Self.pause, { [weak self] in if let self, run == current { begin() } })
        timing.requestTurn()
    }

    /// Calls `then` with the outcome, unless another run has begun. Without an outcome, a new attempt begins later.
    private func handle(_ then: @escaping (Outcome) -> Void) -> (ServiceReply) -> Void {
        let current = run
        return { [weak self] reply in
            guard let self, run == current else { return }
            guard case .outcome(let outcome) = reply else { return beginAgainLater() }
            if case .failed(let failure) = outcome {
                guard failure == .shardNotEmpty || failure == .keysElsewhere else { return beginAgainLater() }
                return refuse(failure)
            }
            then(outcome)
        }
    }

    private func refuse(_ failure: CommandFailure) {
        refusal = failure
        stop()
    }

    private func write(_ command: TransferCommand, then: @escaping (Outcome) -> Void) { access.write(.transfer(command), handle(then)) }

    private func read(_ query: Query, then: @escaping (Outcome) -> Void) { access.read(query, handle(then)) }

    private func tellReceiver(_ mutation: Mutation, then: @escaping (Outcome) -> Void) {
        access.receiver(.mutation(mutation), handle(then))
    }

    // MARK: An attempt

    private func begin() {
        run += 1
        waiting = nil
        refusal = nil
        forget()
        write(.begin(receiver: receiver.id.rawValue, keys)) { [self] outcome in
            guard case .integers(let numbers) = outcome, numbers.count == 2, let number = numbers[0], let code = numbers[1],
                let reached = KeyTransfer.Stage(rawValue: UInt8(clamping: code))
            else { return beginAgainLater() }
            (attempt, stage) = (UInt64(number), reached)
            switch reached {
            case .copying, .handingOver: prepare()
            case .handedOver: removeRows(after: 0)
            case .finished: stop()
            }
        }
    }

    private func prepare() {
        tellReceiver(.transfer(.prepare(attempt: attempt, keys))) { [self] outcome in
            if outcome == .integer(1) {
                // The last attempt had come to its end. Without one, the shard got its keys in another way, such as from a backup.
                guard stage == .handingOver else { return refuse(.shardNotEmpty) }
                return removeRows(after: 0)
            }
            guard stage == .handingOver else { return copyLibraries() }
            write(.takeBack(receiver: receiver.id.rawValue, attempt: attempt)) { [self] _ in
                stage = .copying
                copyLibraries()
            }
        }
    }

    /// Every shard has the same function libraries. Those that were loaded before this one was made come from here.
    private func copyLibraries() {
        read(.libraries) { [self] outcome in
            guard case .values(let all) = outcome else { return beginAgainLater() }
            let libraries = all.compactMap { $0.flatMap { try? FunctionLibrary(bytes: $0) } }
            guard !libraries.isEmpty else { return goOn() }
            tellReceiver(.changeLibraries(.load(libraries, .replace))) { [self] _ in goOn() }
        }
    }

    /// What nobody has copied yet comes before what has changed since. Otherwise keys that change all the time would keep it waiting for ever.
    private func goOn() {
        if !outbox.isEmpty { return sendRows() }
        if unreadCount > 0 || queue.count > keysAtOnce { return readRows() }
        if let scannedUpTo { return scan(after: scannedUpTo) }
        let uncopied = collections.lazy.compactMap { id, copied in copied.next.map { (id: id, key: copied.key, next: $0) } }
        if let (id, key, next) = uncopied.min(by: { $0.id < $1.id }) { return readElements(of: id, key, from: next) }
        let changed = collections.lazy.map { id, copied in (count: copied.changed.count, id: id, key: copied.key) }
        let mostChanged = changed.max { ($0.count, $0.id) < ($1.count, $1.id) }
        if let (count, id, key) = mostChanged, count > elementsAtOnce { return readChanges(of: id, key) }
        // What is left takes one or two more steps.
        if !isHandedOver { return handOver() }
        if !queue.isEmpty { return readRows() }
        if let (count, id, key) = mostChanged, count > 0 { return readChanges(of: id, key) }
        open()
    }

    private func scan(after id: UInt64) {
        read(.scan(after: id, count: Self.scannedAtOnce, pattern: nil, in: nil)) { [self] outcome in
            guard case .page(let next, let found) = outcome else { return beginAgainLater() }
            scannedUpTo = next == 0 ? nil : next
            for key in found where keys.contains(key) { queue.append(key) }
            unreadCount = queue.count
            goOn()
        }
    }

    private func handOver() {
        write(.handOver(receiver: receiver.id.rawValue, attempt: attempt)) { [self] outcome in
            guard case .integers(let numbers) = outcome, numbers.count == 2 else { return beginAgainLater() }
            (time, slotsUsed) = (UInt64(numbers[0] ?? 0), UInt64(numbers[1] ?? 0))
            (stage, isHandedOver) = (.handingOver, true)
            goOn()
        }
    }

    private func open() {
        tellReceiver(.transfer(.open(attempt: attempt, time: time, slotsBefore: slotsUsed))) { [self] _ in removeRows(after: 0) }
    }

    private func removeRows(after id: UInt64) {
        stage = .handedOver
        forget()
        write(.remove(receiver: receiver.id.rawValue, after: id)) { [self] outcome in
            guard case .integer(let next) = outcome else { return beginAgainLater() }
            guard next == 0 else { return removeRows(after: UInt64(next)) }
            stage = .finished
            stop()
        }
    }

    // MARK: Copying

    private func readRows() {
        let names = queue.removeFirst(atMost: keysAtOnce)
        unreadCount = max(0, unreadCount - names.count)
        read(.movingRows(keys: names)) { [self] outcome in
            guard case .items(let answers) = outcome, case .items(let items) = answers.first, case .integers(let slots) = answers.last,
                items.count == names.count, slots.count == names.count
            else { return beginAgainLater() }
            let rows = items.map(FoundRow.init)
            forgetFormerCollections(names, rows)
            var new: [NewCollection] = []
            var byteCount = 0
            for (key, (row, number)) in zip(names, zip(rows, slots)) {
                let slot = number.map { UInt64(clamping: $0) }
                switch row?.content {
                case nil: outbox.append(.removed(key: key))
                case .string(let value): outbox.append(.string(key: key, value: value, expiresAt: row?.expiresAt, modifiedSlot: slot))
                case .collection(let collection):
                    let isNew = collections[collection.id]?.key != key
                    let part = TransferredRow.collection(key: key, collection, expiresAt: row?.expiresAt, isNew: isNew, modifiedSlot: slot)
                    if isNew { new.append((key, part, collection)) } else { outbox.append(part) }
                }
                byteCount += (outbox.last?.byteCount ?? 0)
            }
            copiedCount += names.count
            guard !new.isEmpty else { return sized(byteCount, names.count) }
            readCollections(new, byteCount, names.count)
        }
    }

    /// A key may have another collection by now, or none. What is left of the former one must not be copied into it: elements are deleted in steps.
    private func forgetFormerCollections(_ names: [[UInt8]], _ rows: [FoundRow?]) {
        guard !collections.isEmpty else { return }
        var present: Set<UInt64> = []
        for case .collection(let collection)? in rows.map({ $0?.content }) { present.insert(collection.id) }
        let read = Set(names)
        collections = collections.filter { id, copied in present.contains(id) || !read.contains(copied.key) }
    }

    private static let allPlaces = ElementRange(from: [0], to: [255])

    /// Small collections are copied whole. Others go on from where their first elements end.
    private func readCollections(_ new: [NewCollection], _ byteCount: Int, _ keyCount: Int) {
        readElements(new.map { ($0.collection.id, Self.allPlaces, elementsAtOnce) }) { [self] found in
            var byteCount = byteCount
            for ((key, row, collection), elements) in zip(new, found) {
                outbox.append(row)
                byteCount += append(elements.map { .init(place: $0.place, value: $0.value) }, of: key)
                if elements.count == elementsAtOnce, let last = elements.last {
                    collections[collection.id] = CopiedCollection(key: key, next: last.place + [0])
                }
            }
            sized(byteCount, keyCount)
        }
    }

    /// Adapts how many keys are read at once, and sends what has been read.
    private func sized(_ byteCount: Int, _ keyCount: Int) {
        keysAtOnce = min(max(keyCount * Self.bytesAtOnce / max(byteCount, 1), 1), 2 * keysAtOnce, Self.keysAtOnceMax)
        goOn()
    }

    private func readElements(of id: UInt64, _ key: [UInt8], from next: [UInt8]) {
        let range = ElementRange(from: next, to: Self.allPlaces.upper)
        readElements([(id, range, elementsAtOnce)]) { [self] found in
            collections[id]?.next = found[0].count == elementsAtOnce ? found[0].last.map { $0.place + [0] } : nil
            _ = append(found[0].map { .init(place: $0.place, value: $0.value) }, of: key)
            goOn()
        }
    }

    private func readChanges(of id: UInt64, _ key: [UInt8]) {
        let places = collections[id]?.changed.removeFirst(atMost: elementsAtOnce).sorted { $0.precedes($1) } ?? []
        readElements(places.map { (id, ElementRange(from: $0, to: $0 + [0]), 1) }) { [self] found in
            _ = append(zip(places, found).map { .init(place: $0, value: $1.first?.value) }, of: key)
            goOn()
        }
    }

    /// Reads parts of collections, all as of one slot.
    private func readElements(
        _ parts: [(collection: UInt64, range: ElementRange, limit: Int)], then: @escaping ([[Element]]) -> Void
    ) {
        let queries = parts.map { Command.query(.elements(of: $0.collection, $0.range, limit: $0.limit)) }
        read(.transaction(Transaction(conditions: [], commands: queries))) { [self] outcome in
            guard case .transaction(let outcomes?) = outcome, outcomes.count == parts.count else { return beginAgainLater() }
            then(
                outcomes.map { outcome in
                    guard case .values(let values) = outcome else { return [] }
                    return stride(from: 0, to: values.count - values.count % 2, by: 2).map {
                        Element(place: values[$0] ?? [], value: values[$0 + 1] ?? [])
                    }
                })
        }
    }

    /// Returns how many bytes they take.
    private func append(_ changes: [TransferredRow.ChangedElement], of key: [UInt8]) -> Int {
        var (part, partBytes, all) = ([TransferredRow.ChangedElement](), 0, 0)
        for change in changes {
            let byteCount = change.place.count + (change.value?.count ?? 0)
            if partBytes + byteCount > Self.bytesAtOnce, !part.isEmpty {
                outbox.append(.elements(key: key, part))
                (part, partBytes) = ([], 0)
            }
            part.append(change)
            partBytes += byteCount
            all += byteCount
        }
        if !part.isEmpty { outbox.append(.elements(key: key, part)) }
        return all
    }

    private func sendRows() {
        var rows: [TransferredRow] = []
        var byteCount = 0
        while let next = outbox.first, rows.isEmpty || byteCount + next.byteCount <= Self.bytesAtOnce {
            byteCount += next.byteCount
            rows.append(outbox.removeFirst())
        }
        send(rows)
    }

    /// The same rows may be written twice. Nothing else is sent before they are.
    private func send(_ rows: [TransferredRow]) {
        let current = run
        access.receiver(.mutation(.transfer(.put(attempt: attempt, rows)))) { [weak self] reply in
            guard let self, run == current else { return }
            switch reply {
            case .outcome(.done):
                tries = 0
                goOn()
            case .outcome: beginAgainLater()
            case .failed:
                tries += 1
                guard tries <= (isHandedOver ? Self.triesWhileHandingOver : Self.triesMax) else { return begin() }
                waiting = (timing.now + Self.pause, { [weak self] in if let self, run == current { send(rows) } })
                timing.requestTurn()
            }
        }
    }
}
