import DecreeRows
import DecreeShardState
import DequeModule

/// The keys and elements that a split or merge has yet to read in its current attempt, and the order in which it reads them. Does no I/O.
struct CopyBacklog {
    enum Step {
        case read(Read)
        /// This shard should now stop serving the keys. So little is left to copy that the keys can be unavailable meanwhile.
        case handOverKeys
        /// This shard has stopped serving the keys, and nothing is left to copy.
        case finish
    }

    enum Read {
        case scanKeyNames(after: UInt64)
        case rowsOfKeys([[UInt8]])
        case collectionRanges([LargeCollectionCopies.ElementRangeToCopy])
        case changedElements([(key: [UInt8], change: ElementChange)])
    }

    /// The state of the first pass, which copies every row that existed when this attempt at the transfer began.
    private enum FirstPassState {
        /// The scan of the table is in progress, and continues after this row ID.
        case scanning(after: UInt64)
        /// The scan has ended, but it skipped the keys that were already queued as changed. Those are the first `changedKeyCount` of
        /// `changedKeys`, and some of them have never been copied.
        case scanEnded(changedKeyCount: Int)
        case complete
    }

    /// Once more changed keys than this wait to be copied, they go before everything else. That bounds the memory of their queue.
    private static let changedKeysHighWaterMark: Int = 65_536

    var largeCollections = LargeCollectionCopies()
    private var firstPassState: FirstPassState = .scanning(after: 0)
    /// The keys that the scan has listed, and whose rows have not been read for the receiver yet.
    private var scannedKeysToCopy: Deque<[UInt8]> = []
    private var changedKeys = UniqueQueue<[UInt8]>()
    /// Whether the last batch of changed keys emptied their queue, and no part of a large collection has been copied since. This shard
    /// stops serving the keys only then: any changed key that is still unread might be a large collection, which would prolong the outage.
    private var wereChangedKeysDrained: Bool = false

    var isInFirstPass: Bool { if case .complete = firstPassState { false } else { true } }

    var hasReadAllScannedKeys: Bool { if case .scanning = firstPassState { false } else { scannedKeysToCopy.isEmpty } }

    /// Whether a command has changed the key since the transfer last began to read it.
    func hasChangedSinceRead(_ key: Key) -> Bool { changedKeys.contains(key) }

    /// Returns how many changed rows wait to be copied again. Nil while other rows have yet to be copied for the first time.
    mutating func countRowsToRecopy() -> Int? {
        isInFirstPass || largeCollections.seekUncopiedOriginalElements()
            ? nil : changedKeys.count + largeCollections.changedOrAddedElementCount
    }

    /// Queues the keys of one page of the scan. `next` is the cursor of the next page, or 0 after the last one.
    mutating func add(scanned keys: [[UInt8]], next: UInt64) {
        scannedKeysToCopy += keys.filter { !changedKeys.contains($0) }
        firstPassState = next == 0 ? .scanEnded(changedKeyCount: changedKeys.count) : .scanning(after: next)
    }

    /// Queues the changed keys and elements within `keys` to be copied again. The changes that delay the end of the copy are also reported
    /// to `throttle`, which slows the writers down.
    mutating func add(_ changes: KeyChanges, in keys: KeyBounds, _ sizes: TransferBatchSizes, charging throttle: inout WriteThrottle) {
        // During the first pass over the rows, changes cause no throttling unless too many changed keys pile up, since they can't keep that
        // pass from ending. Only writes to the uncopied part of a large collection can, so those always count.
        let isThrottled = !isInFirstPass || changedKeys.count > Self.changedKeysHighWaterMark
        for change in changes.changes where keys.contains(change.key) {
            if changedKeys.append(change.key), isThrottled { throttle.recordRowsToCopy(1, perStep: sizes.keysPerStep.itemsPerBatch) }
        }
        for change in changes.elements {
            let effect = largeCollections.recordChange(change)
            if effect == .notCopiedYet || effect == .needsRecopy && isThrottled {
                throttle.recordRowsToCopy(1, perStep: sizes.elementsPerStep.itemsPerBatch)
            }
            if effect == .needsRecopy,
                let key = largeCollections.takeKeyIfFullRecopyIsCheaper(
                    change.collection, slack: 4 * sizes.elementsPerStep.itemsPerBatchMax)
            {
                _ = changedKeys.append(key)
            }
        }
    }

    /// Chooses the next step of the copy, and removes its rows from the backlog. Rows that were never copied go first, since a stream of
    /// changes would otherwise starve them. `isStalled` says that delaying the clients' writes has failed to shrink the backlog.
    mutating func takeNextStep(_ sizes: TransferBatchSizes, isStalled: Bool, isHandedOver: Bool) -> Step {
        if changedKeys.count > Self.changedKeysHighWaterMark { return takeChangedKeys(sizes) }
        if !scannedKeysToCopy.isEmpty { return takeScannedKeys(sizes) }
        if case .scanning(let id) = firstPassState { return .read(.scanKeyNames(after: id)) }
        if largeCollections.seekUncopiedOriginalElements() {
            return stepCopyingRanges(of: largeCollections.nextRangesOfOriginalElements(elementCount: sizes.elementsPerStep.itemsPerBatch))
        }
        if case .scanEnded(let changedKeyCount) = firstPassState, changedKeyCount > 0 { return takeChangedKeys(sizes) }
        firstPassState = .complete
        // If delaying writes does not shrink the backlog, stop serving the keys now, and copy the rest afterwards. From then on, only the
        // commands on the moving keys wait.
        if isStalled { return .handOverKeys }
        if let growing = largeCollections.nextRangeOfAddedElements(elementCount: sizes.elementsPerStep.itemsPerBatch) {
            return stepCopyingRanges(of: [growing])
        }
        if largeCollections.elementsToRecopyCount > sizes.elementsPerStep.itemsPerBatch { return takeChangedElements(sizes) }
        if changedKeys.count > (wereChangedKeysDrained ? sizes.keysPerStep.itemsPerBatch : 0) { return takeChangedKeys(sizes) }
        // What is left takes only one or two more batches, so it can be copied while no shard serves the keys.
        if !isHandedOver { return .handOverKeys }
        if !changedKeys.isEmpty { return takeChangedKeys(sizes) }
        if largeCollections.elementsToRecopyCount > 0 { return takeChangedElements(sizes) }
        return .finish
    }

    private mutating func takeScannedKeys(_ sizes: TransferBatchSizes) -> Step {
        let keys = Array(scannedKeysToCopy.prefix(sizes.keysPerStep.itemsPerBatch))
        scannedKeysToCopy.removeFirst(keys.count)
        return .read(.rowsOfKeys(keys))
    }

    private mutating func takeChangedKeys(_ sizes: TransferBatchSizes) -> Step {
        let keys = changedKeys.removeFirst(atMost: sizes.keysPerStep.itemsPerBatch)
        wereChangedKeysDrained = changedKeys.isEmpty
        if case .scanEnded(let count) = firstPassState { firstPassState = .scanEnded(changedKeyCount: max(count - keys.count, 0)) }
        return .read(.rowsOfKeys(keys))
    }

    private mutating func stepCopyingRanges(of parts: [LargeCollectionCopies.ElementRangeToCopy]) -> Step {
        wereChangedKeysDrained = false
        return .read(.collectionRanges(parts))
    }

    private mutating func takeChangedElements(_ sizes: TransferBatchSizes) -> Step {
        .read(.changedElements(largeCollections.takeElementsToRecopy(atMost: sizes.elementsPerStep.itemsPerBatch)))
    }
}
