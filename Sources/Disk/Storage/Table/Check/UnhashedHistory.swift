import DecreeHashing
import DecreeInvariants
import DecreePaxos
import DecreeRows
import DequeModule

/// Keeps the recent versions of long strings whose checksums were put off (`PendingChecksumRows`). Their checksums are computed only if a
/// peer asks for the hash of the rows at a slot at which such a version was current.
struct UnhashedHistory: Sendable {
    private enum Content: Sendable {
        case whole(PagedString)
        /// The difference that restores this version from the next version of the same row.
        case undo(PagedString.Undo)

        var byteCount: Int {
            switch self {
            case .whole(let string): string.count
            case .undo(let undo): undo.byteCount + UnhashedHistory.versionOverheadBytes
            }
        }
    }

    private struct Version: Sendable {
        let id: UInt64
        let seed: UInt64
        let slots: Range<Slot>
        var content: Content
    }

    /// The estimated overhead of the deque and the allocator for each version.
    private static let versionOverheadBytes: Int = 160

    /// The limit on `byteCount`, beyond which the oldest versions are discarded. The versions share most of their memory with the row
    /// cache.
    private let bytesMax: Int
    private var currentVersions: [UInt64: (row: UnhashedRows.Row, since: Slot)] = [:]
    /// The replaced versions, in the order in which they were replaced. Each row's newest one is stored whole, and its older ones as
    /// differences.
    private var pastVersions: Deque<Version> = []
    /// For each row id, the index of its newest version in `pastVersions`. `discardedVersionCount` is added to each index, so that it stays
    /// valid when versions are removed from the front.
    private var lastVersionIndexes: [UInt64: Int] = [:]
    private var forgottenCount: Int = 0
    private var byteCount: Int = 0
    /// The slots at which the hash of the rows can't be computed any more, because a version that it needs was discarded. The ranges
    /// ascend, and neither overlap nor touch.
    private var lostSlots: Deque<Range<Slot>> = []

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    /// Records changes that take effect at `slot`. Successive calls must not go back to an earlier slot.
    mutating func record(_ changes: [UnhashedRows.Change], at slot: Slot) {
        for (id, row) in changes {
            guard let ended = exchange(&currentVersions[id], with: row.map { ($0, slot) }), ended.since < slot else { continue }
            if let number = lastVersionIndexes.updateValue(forgottenCount + pastVersions.count, forKey: id) {
                replaceWithUndo(versionAt: number - forgottenCount, before: ended.row.string)
            }
            pastVersions.append(Version(id: id, seed: ended.row.seed, slots: ended.since..<slot, content: .whole(ended.row.string)))
            byteCount += ended.row.string.count
        }
        while byteCount > bytesMax { forgetOldestVersion() }
    }

    /// Discards the versions that were replaced at or before `slot`. `totalOfPendingChecksums` must not be called for an earlier slot
    /// afterwards.
    mutating func forget(before slot: Slot) {
        while !pastVersions.isEmpty, pastVersions[0].slots.upperBound <= slot { forgetOldestVersion() }
        while let lost = lostSlots.first, lost.upperBound <= slot { lostSlots.removeFirst() }
    }

    mutating func forgetPastVersions() { while !pastVersions.isEmpty { forgetOldestVersion() } }

    /// Computes and adds up the checksums that were still put off at `slot`. Returns nil if a version that it needs was discarded.
    func checksumSum(at slot: Slot) -> UInt64? {
        guard !lostSlots.contains(where: { $0.contains(slot) }) else { return nil }
        var sum: UInt64 = currentVersions.values.reduce(0) { $1.since <= slot ? $0 &+ $1.row.checksum : $0 }
        let wanted = Set<UInt64>(pastVersions.lazy.filter { $0.slots.contains(slot) }.map(\.id))
        var strings: [UInt64: Bytes] = [:]
        for version in pastVersions.reversed() where version.slots.upperBound > slot && wanted.contains(version.id) {
            switch version.content {
            case .whole(let string): strings[version.id] = StringValue.paged(string).bytes
            case .undo(let undo): undo.apply(to: &strings[version.id, default: []])
            }
            if version.slots.contains(slot) { sum &+= Checksum.of(strings[version.id, default: []], seed: version.seed) }
        }
        return sum
    }

    private mutating func replaceWithUndo(versionAt index: Int, before next: PagedString) {
        guard case .whole(let string) = pastVersions[index].content else { return }
        pastVersions[index].content = .undo(string.undo(from: next))
        byteCount += pastVersions[index].content.byteCount - string.count
    }

    private mutating func forgetOldestVersion() {
        let version: Version = pastVersions.removeFirst()
        if case .whole = version.content { lastVersionIndexes[version.id] = nil }
        forgottenCount += 1
        byteCount -= version.content.byteCount
        invariant(byteCount >= 0, "a version gives back no more bytes than it has added")
        var start: Slot = version.slots.lowerBound
        while let lost = lostSlots.last, lost.upperBound >= start { start = min(start, lostSlots.removeLast().lowerBound) }
        lostSlots.append(start..<version.slots.upperBound)
    }
}
