import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Reads the rows that a split or merge has yet to copy from this node's table into the outbox. It also slows down clients that write
/// faster than it copies.
final class TransferRowReader {
    private typealias CollectionNewToReceiver = (key: [UInt8], row: TransferredRow, collection: Collection)

    private static let rowsPerScan: Int = 1024

    var outbox = TransferOutbox()
    var batchSizes: TransferBatchSizes
    var throttle: WriteThrottle
    private(set) var backlog = CopyBacklog()
    /// How many keys have been read, including those that were read again after the transfer started over.
    private(set) var keysReadCount: Int = 0
    /// How many elements have been read from collections that are too large for one batch, including those that were read again.
    private(set) var elementsReadCount: Int = 0

    private let movingKeys: KeyBounds
    private let requests: TransferRequests
    private let rowScanLimit: RowScanLimit
    /// The scan's latest page: its cursor, and its keys that have been neither read nor changed since. Each of those must have a row, or
    /// else the table may have lost it.
    private var latestScanPage: (after: UInt64, keys: Set<Key>) = (0, [])
    /// The rows that the latest read expected and has not found, although no applied command has removed them.
    private var missingRows: [MissingRows] = []

    init(_ keys: KeyBounds, _ requests: TransferRequests, _ pass: RowScanLimit, batchSizes: TransferBatchSizes, throttle: WriteThrottle) {
        self.movingKeys = keys
        self.requests = requests
        self.rowScanLimit = pass
        self.batchSizes = batchSizes
        self.throttle = throttle
    }

    /// Forgets what has been copied, so that the transfer can start over.
    func reset() {
        backlog = CopyBacklog()
        outbox = TransferOutbox()
        latestScanPage = (0, [])
        missingRows = []
        batchSizes.stepSize.reset()
    }

    func add(_ changes: KeyChanges) {
        for change in changes.changes where !latestScanPage.keys.isEmpty { latestScanPage.keys.remove(change.key) }
        backlog.add(changes, in: movingKeys, batchSizes, charging: &throttle)
    }

    /// Decides whether the leader delays the clients' writes while the next batch is copied.
    func updateThrottle(at now: Instant) {
        let changedRowCount = backlog.countRowsToRecopy()
        throttle.beginCopyStep(backlog: changedRowCount, at: now)
    }

    func takeNextStep(isHandedOver: Bool) -> CopyBacklog.Step {
        backlog.takeNextStep(batchSizes, isStalled: throttle.isThrottlingIneffective, isHandedOver: isHandedOver)
    }

    /// Reads the rows that `read` names into the outbox, and then calls `then`. A failure goes to `TransferRequests.onFailure` instead.
    func perform(_ read: CopyBacklog.Read, then: @escaping () -> Void) {
        switch read {
        case .scanKeyNames(let id): scanNextPage(after: id, then: then)
        case .rowsOfKeys(let names): readKeys(names) { [self] in checkMissingRowsForDamage(then: then) }
        case .collectionRanges(let parts): readCollectionRanges(parts) { [self] in checkMissingRowsForDamage(then: then) }
        case .changedElements(let changes): readChangedElements(changes, then: then)
        }
    }

    /// Has the table check whether the rows that were not found were lost through damage, before anything is sent. The receiver would treat
    /// a lost row as deleted, and the intact replicas would then delete their copies too. The check reports no result, so this queues an
    /// empty read behind it, which a damaged table never answers, and calls `then` after that.
    private func checkMissingRowsForDamage(then: @escaping () -> Void) {
        guard !missingRows.isEmpty else { return then() }
        for rows in exchange(&missingRows, with: []) { requests.endpoints.checkMissingRowsForDamage(rows) }
        requests.readOwnTable(.movingRows(keys: [])) { _ in then() }
    }

    private func scanNextPage(after id: UInt64, then: @escaping () -> Void) {
        let cursor = rowScanLimit.nextScanCursor(after: id, requests.endpoints.readOwnTable)
        requests.readOwnTable(.scan(after: cursor, count: Self.rowsPerScan, pattern: nil, in: nil)) { [self] outcome in
            guard case .page(let next, let found) = outcome else { return requests.onFailure(.transient) }
            let moving = found.filter { movingKeys.contains($0) }
            latestScanPage = (cursor, Set(moving))
            backlog.add(scanned: moving, next: next)
            then()
        }
    }

    private func readKeys(_ names: [[UInt8]], then: @escaping () -> Void) {
        requests.readOwnTable(.movingRows(keys: names)) { [self] outcome in
            guard case .items(let answers) = outcome, case .items(let items) = answers.first, case .integers(let slots) = answers.last,
                items.count == names.count, slots.count == names.count
            else { return requests.onFailure(.transient) }
            var new: [CollectionNewToReceiver] = []
            var absent: Set<Key> = []
            for (key, (row, number)) in zip(names, zip(items.map(FoundRow.init), slots)) {
                let slot = number.map { UInt64(clamping: $0) }
                let id: UInt64? = if case .collection(let collection)? = row?.content { collection.id } else { nil }
                let isNew = !backlog.largeCollections.confirmCollectionOrStopTracking(key, collectionID: id)
                if latestScanPage.keys.remove(key) != nil, row == nil { absent.insert(key) }
                switch row?.content {
                case nil: outbox.append(.removed(key: key))
                case .string(let value): outbox.append(.string(key: key, value: value.bytes, expiresAt: row?.expiresAt, modifiedSlot: slot))
                case .collection(let collection):
                    let part: TransferredRow = .collection(
                        key: key, collection, expiresAt: row?.expiresAt, isNew: isNew, modifiedSlot: slot)
                    if isNew { new.append((key, part, collection)) } else { outbox.append(part) }
                }
            }
            if !absent.isEmpty { missingRows.append(.scannedKeysNotFound(absent, after: latestScanPage.after, count: Self.rowsPerScan)) }
            keysReadCount += names.count
            readFirstElements(of: new) { [self] in
                batchSizes.adaptToRead(keyCount: names.count, byteCount: outbox.byteCount)
                then()
            }
        }
    }

    /// Reads the first elements of collections that the receiver does not have yet. For a small collection, those are all. The rest of a
    /// larger one joins the backlog, to be copied in later batches.
    private func readFirstElements(of new: [CollectionNewToReceiver], then: @escaping () -> Void) {
        guard !new.isEmpty else { return then() }
        readElements(new.map { ($0.collection.id, .all, batchSizes.elementsInFirstRead) }) { [self] found in
            var unreadCount = 0
            for ((key, row, collection), elements) in zip(new, found) {
                outbox.append(row)
                appendToOutbox(elements, of: key)
                let unreadHash = backlog.hasChangedSinceRead(key) ? nil : collection.hash &- elements.sumOfChecksums
                guard elements.count == batchSizes.elementsInFirstRead, let last = elements.last else {
                    if let unreadHash, unreadHash != 0 { missingRows.append(.collectionElements(of: key)) }
                    continue
                }
                backlog.largeCollections.startTracking(collection, key: key, next: last.subkey + [0], unreadHash: unreadHash)
                unreadCount += LargeCollectionCopies.elementRowCountUpperBound(of: collection)
            }
            // Report these new collections to the write throttle: their unread elements, plus two whole batches for the partly filled first
            // and last ones. If less were counted, a client that replaces one collection again and again could keep the copy busy without
            // being throttled.
            if !backlog.isInFirstPass, unreadCount > 0 {
                throttle.recordRowsToCopy(
                    unreadCount + 2 * batchSizes.elementsPerStep.itemsPerBatch, perStep: batchSizes.elementsPerStep.itemsPerBatch)
            }
            then()
        }
    }

    private func readCollectionRanges(_ parts: [LargeCollectionCopies.ElementRangeToCopy], then: @escaping () -> Void) {
        readElements(parts.map { ($0.id, ElementRange(from: $0.next, to: ElementRange.all.upper), $0.limit) }) { [self] found in
            for (part, elements) in zip(parts, found) {
                elementsReadCount += elements.count
                let next = elements.count == part.limit ? elements.last.map { $0.subkey + [0] } : nil
                backlog.largeCollections.recordCopied(part.id, elements: elements, nextSubkey: next)
                if backlog.largeCollections.hasChecksumMismatch(part.id) { missingRows.append(.collectionElements(of: part.key)) }
                appendToOutbox(elements, of: part.key)
            }
            batchSizes.adaptToRead(elementCount: found.reduce(0) { $0 + $1.count }, byteCount: outbox.byteCount)
            then()
        }
    }

    private func readChangedElements(_ changes: [(key: [UInt8], change: ElementChange)], then: @escaping () -> Void) {
        readElements(changes.map { ($1.collection, ElementRange(from: $1.subkey, to: $1.subkey + [0]), 1) }) { [self] found in
            var start = 0
            for end in changes.indices where end + 1 == changes.count || changes[end + 1].key != changes[end].key {
                let elements: [TransferredRow.ChangedElement] = (start...end).map {
                    TransferredRow.ChangedElement(subkey: changes[$0].change.subkey, value: found[$0].first?.value)
                }
                outbox.append(elements, of: changes[end].key, partBytesMax: batchSizes.bytesPerStep)
                start = end + 1
            }
            batchSizes.adaptToRead(elementCount: changes.count, byteCount: outbox.byteCount)
            then()
        }
    }

    /// Reads parts of collections, all as of one slot.
    private func readElements(_ parts: [(collection: UInt64, range: ElementRange, limit: Int)], then: @escaping ([[Element]]) -> Void) {
        let queries: [Command] = parts.map { .query(.elements(of: $0.collection, $0.range, limit: $0.limit)) }
        requests.readOwnTable(.transaction(Transaction(conditions: [], commands: queries))) { [self] outcome in
            guard case .transaction(let outcomes?) = outcome else { return requests.onFailure(.transient) }
            // Retry if any of the reads has failed, since a failed read must not be mistaken for an empty range.
            let found = outcomes.compactMap { [Element]($0) }
            guard found.count == parts.count else { return requests.onFailure(.transient) }
            then(found)
        }
    }

    private func appendToOutbox(_ elements: [Element], of key: [UInt8]) {
        outbox.append(elements.map { .init(subkey: $0.subkey, value: $0.value) }, of: key, partBytesMax: batchSizes.bytesPerStep)
    }
}
