import DecreeHashing
import DecreeInvariants
import DecreePaxos
import DecreeRows
import DequeModule

/// Keeps recent versions of long strings whose checksums were postponed (`PendingChecksumRows`). They are needed if a peer asks for the
/// table's hash at an earlier slot, since that hash is the sum of all rows' checksums at that slot.
struct PendingChecksumHistory: Sendable {
    private enum VersionContent: Sendable {
        case wholeString(PagedString)
        /// The difference that restores this version from the next version of the same row.
        case diffFromNextVersion(PagedString.ReverseDelta)

        var byteCount: Int {
            switch self {
            case .wholeString(let string): string.count
            case .diffFromNextVersion(let undo): undo.byteCount + PendingChecksumHistory.versionOverheadBytes
            }
        }
    }

    private struct RowVersion: Sendable {
        let rowID: UInt64
        let checksumSeed: UInt64
        let slotsWhileCurrent: Range<Slot>
        var content: VersionContent
    }

    /// The estimated overhead of the deque and the allocator for each version.
    private static let versionOverheadBytes: Int = 160

    /// The limit on `byteCount`, beyond which the oldest versions are discarded. The versions share most of their memory with the row
    /// cache.
    private let bytesMax: Int
    private var currentVersionByRowID: [UInt64: (row: PendingChecksumRows.Row, since: Slot)] = [:]
    /// The rows' past versions, in the order in which they were replaced. A row's newest past version is stored whole, and its older
    /// versions as diffs.
    private var pastVersions: Deque<RowVersion> = []
    /// For each row id, the index of its newest version in `pastVersions`. `discardedVersionCount` is added to each index, so that it stays
    /// valid when versions are removed from the front.
    private var lastVersionIndexByRowID: [UInt64: Int] = [:]
    private var discardedVersionCount: Int = 0
    private var byteCount: Int = 0
    /// The slots at which the hash of the rows can't be computed any more, because a version that it needs was discarded. The ranges
    /// ascend, and neither overlap nor touch.
    private var slotsWithDiscardedVersions: Deque<Range<Slot>> = []

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    /// Records changes that take effect at `slot`. Successive calls must not go back to an earlier slot.
    mutating func record(_ changes: [PendingChecksumRows.Change], at slot: Slot) {
        for (id, row) in changes {
            guard let ended = exchange(&currentVersionByRowID[id], with: row.map { ($0, slot) }), ended.since < slot else { continue }
            if let number = lastVersionIndexByRowID.updateValue(discardedVersionCount + pastVersions.count, forKey: id) {
                replaceWithDiff(versionAt: number - discardedVersionCount, before: ended.row.string)
            }
            pastVersions.append(
                RowVersion(
                    rowID: id, checksumSeed: ended.row.checksumSeed, slotsWhileCurrent: ended.since..<slot,
                    content: .wholeString(ended.row.string)))
            byteCount += ended.row.string.count
        }
        while byteCount > bytesMax { discardOldestVersion() }
    }

    /// Discards the versions that were replaced at or before `slot`. `totalOfPendingChecksums` must not be called for an earlier slot
    /// afterwards.
    mutating func discardVersions(before slot: Slot) {
        while !pastVersions.isEmpty, pastVersions[0].slotsWhileCurrent.upperBound <= slot { discardOldestVersion() }
        while let lost = slotsWithDiscardedVersions.first, lost.upperBound <= slot { slotsWithDiscardedVersions.removeFirst() }
    }

    mutating func discardPastVersions() { while !pastVersions.isEmpty { discardOldestVersion() } }

    /// Returns the sum of the checksums that were still postponed at `slot`, or nil if a string version needed for that was discarded.
    func totalOfPendingChecksums(at slot: Slot) -> UInt64? {
        guard !slotsWithDiscardedVersions.contains(where: { $0.contains(slot) }) else { return nil }
        var sum = currentVersionByRowID.values.reduce(0) { $1.since <= slot ? $0 &+ $1.row.checksum : $0 }
        let wanted = Set<UInt64>(pastVersions.lazy.filter { $0.slotsWhileCurrent.contains(slot) }.map(\.rowID))
        var strings: [UInt64: Bytes] = [:]
        for version in pastVersions.reversed() where version.slotsWhileCurrent.upperBound > slot && wanted.contains(version.rowID) {
            switch version.content {
            case .wholeString(let string): strings[version.rowID] = StringValue.paged(string).bytes
            case .diffFromNextVersion(let undo): undo.apply(to: &strings[version.rowID, default: []])
            }
            if version.slotsWhileCurrent.contains(slot) {
                sum &+= Checksum.of(strings[version.rowID, default: []], seed: version.checksumSeed)
            }
        }
        return sum
    }

    private mutating func replaceWithDiff(versionAt index: Int, before next: PagedString) {
        guard case .wholeString(let string) = pastVersions[index].content else { return }
        pastVersions[index].content = .diffFromNextVersion(string.undo(from: next))
        byteCount += pastVersions[index].content.byteCount - string.count
    }

    private mutating func discardOldestVersion() {
        let version = pastVersions.removeFirst()
        if case .wholeString = version.content { lastVersionIndexByRowID[version.rowID] = nil }
        discardedVersionCount += 1
        byteCount -= version.content.byteCount
        invariant(byteCount >= 0, "a version gives back no more bytes than it has added")
        var start = version.slotsWhileCurrent.lowerBound
        while let lost = slotsWithDiscardedVersions.last, lost.upperBound >= start {
            start = min(start, slotsWithDiscardedVersions.removeLast().lowerBound)
        }
        slotsWithDiscardedVersions.append(start..<version.slotsWhileCurrent.upperBound)
    }
}
