import DecreeRows
import DecreeShardState
import DequeModule

/// The keys and elements that a split or merge has yet to read in its current attempt, and the order in which it reads them. Does no I/O.
struct CopyBacklog {
    enum Step {
        case read(Read)
        /// Stop serving the keys: so little is left that it can be copied while no shard serves them.
        case handOver
        /// This shard has stopped serving the keys, and nothing is left to copy.
        case finish
    }

    enum Read {
        case scan(after: UInt64)
        case keys([[UInt8]])
        case collections([CopiedCollections.UncopiedRange])
        case changedElements([(key: [UInt8], change: ElementChange)])
    }

    /// The state of the first pass, which copies every row that existed when this attempt at the transfer began.
    private enum FirstPass {
        /// The scan of the table is in progress, and continues after this row ID.
        case scanning(after: UInt64)
        /// The scan has ended, but it left out the keys that had changed by then. They are the first `changedKeyCount` of `changedKeys`,
        /// and some of them have never been copied.
        case scanned(changedKeyCount: Int)
        case complete
    }

    /// Once more changed keys than this wait to be copied, they go before everything else. That bounds the memory of their queue.
    private static let changedKeysMax: Int = 65_536

    var collections = CopiedCollections()
    private var firstPass: FirstPass = .scanning(after: 0)
    /// The keys that the scan has listed, and whose rows have not been read for the receiver yet.
    private var scannedKeys: Deque<[UInt8]> = []
    private var changedKeys = UniqueQueue<[UInt8]>()
    /// Whether the last batch of changed keys emptied their queue, and no large collection has been copied from since. This shard stops
    /// serving the keys only after such a batch, since any unread changed key might be a large collection, which would prolong the outage.
    private var hasReadChangedKeys: Bool = false

    var isFirstPass: Bool { if case .complete = firstPass { false } else { true } }

    var hasReadScannedKeys: Bool { if case .scanning = firstPass { false } else { scannedKeys.isEmpty } }

    /// Whether a command has changed the key since the transfer last began to read it.
    func hasChanged(_ key: Key) -> Bool { changedKeys.contains(key) }

    /// Returns how many changed rows wait to be copied again. Nil while other rows have yet to be copied for the first time.
    mutating func countChangedRows() -> Int? {
        isFirstPass || collections.findUnfinished() ? nil : changedKeys.count + collections.backlogCount
    }

    /// Queues the keys of one page of the scan. `next` is the cursor of the next page, or 0 after the last one.
    mutating func add(scanned keys: [[UInt8]], next: UInt64) {
        scannedKeys += keys.filter { !changedKeys.contains($0) }
        firstPass = next == 0 ? .scanned(changedKeyCount: changedKeys.count) : .scanning(after: next)
    }

    /// Queues the changed keys and elements within `keys` to be copied again. Reports to `throttle` those that delay the end of the copy,
    /// so that it can slow the writers down.
    mutating func add(_ changes: KeyChanges, in keys: KeyBounds, _ sizes: BatchSizes, charging throttle: inout WriteThrottle) {
        // During the first pass over the rows, a change does not count against the writers, unless too many changed keys pile up. Such
        // changes can't keep that pass from ending. Only writes to the uncopied part of a large collection can, and those always count.
        let isThrottled: Bool = !isFirstPass || changedKeys.count > Self.changedKeysMax
        for change in changes.changes where keys.contains(change.key) {
            if changedKeys.append(change.key), isThrottled { throttle.addDebt(1, perStep: sizes.keyBatch.count) }
        }
        for change in changes.elements {
            let effect: CopiedCollections.ChangeEffect = collections.recordChange(change)
            if effect == .aheadOfCopy || effect == .copiedAgain && isThrottled { throttle.addDebt(1, perStep: sizes.elementBatch.count) }
            if effect == .copiedAgain, let key = collections.dropIfOutdated(change.collection, slack: 4 * sizes.elementBatch.max) {
                _ = changedKeys.append(key)
            }
        }
    }

    /// Chooses the next step, and removes its rows from the backlog. Rows that were never copied come before changed ones, which would
    /// otherwise starve them. `isStalled` says that delaying the clients' writes has failed to shrink the backlog.
    mutating func takeNextStep(_ sizes: BatchSizes, isStalled: Bool, isHandedOver: Bool) -> Step {
        if changedKeys.count > Self.changedKeysMax { return takeChangedKeys(sizes) }
        if !scannedKeys.isEmpty { return takeScannedKeys(sizes) }
        if case .scanning(let id) = firstPass { return .read(.scan(after: id)) }
        if collections.findUnfinished() { return continueCopy(of: collections.nextUnfinished(elementCount: sizes.elementBatch.count)) }
        if case .scanned(let changedKeyCount) = firstPass, changedKeyCount > 0 { return takeChangedKeys(sizes) }
        firstPass = .complete
        // If delaying writes does not shrink the backlog, stop serving the keys now, and copy the rest afterwards. From then on, only the
        // commands on the moving keys wait.
        if isStalled { return .handOver }
        if let growing = collections.nextGrowing(elementCount: sizes.elementBatch.count) { return continueCopy(of: [growing]) }
        if collections.changedCount > sizes.elementBatch.count { return takeChangedElements(sizes) }
        if changedKeys.count > (hasReadChangedKeys ? sizes.keyBatch.count : 0) { return takeChangedKeys(sizes) }
        // What is left takes only one or two more batches, so it can be copied while no shard serves the keys.
        if !isHandedOver { return .handOver }
        if !changedKeys.isEmpty { return takeChangedKeys(sizes) }
        if collections.changedCount > 0 { return takeChangedElements(sizes) }
        return .finish
    }

    private mutating func takeScannedKeys(_ sizes: BatchSizes) -> Step {
        let keys: [[UInt8]] = Array(scannedKeys.prefix(sizes.keyBatch.count))
        scannedKeys.removeFirst(keys.count)
        return .read(.keys(keys))
    }

    private mutating func takeChangedKeys(_ sizes: BatchSizes) -> Step {
        let keys: [[UInt8]] = changedKeys.removeFirst(atMost: sizes.keyBatch.count)
        hasReadChangedKeys = changedKeys.isEmpty
        if case .scanned(let count) = firstPass { firstPass = .scanned(changedKeyCount: max(count - keys.count, 0)) }
        return .read(.keys(keys))
    }

    private mutating func continueCopy(of parts: [CopiedCollections.UncopiedRange]) -> Step {
        hasReadChangedKeys = false
        return .read(.collections(parts))
    }

    private mutating func takeChangedElements(_ sizes: BatchSizes) -> Step {
        .read(.changedElements(collections.takeChanges(atMost: sizes.elementBatch.count)))
    }
}
