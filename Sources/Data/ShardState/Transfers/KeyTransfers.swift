import DecreeCommands
import DecreeInvariants
package import DecreeRows

/// All key transfers of a shard. This is replicated state, stored alongside the rows.
///
/// A key never returns to a shard that it has left. So a shard serves the keys that have arrived and have not left, and the order of the
/// transfers does not matter.
package struct KeyTransfers: Hashable, Sendable {
    /// The transfers, sorted by link.
    package let all: [KeyTransfer]
    /// Whether the shard serves every key, as most shards of small clusters do. A command's keys then need no check.
    let servesAllKeys: Bool

    package init(_ all: [KeyTransfer] = []) {
        self.all = all.sorted { $0.link < $1.link }
        servesAllKeys = all.allSatisfy { $0.hasArrived && $0.keys == .all }
    }

    /// The transfers of a shard that has had `keys` from the beginning.
    package init(first keys: KeyBounds, departures: [KeyTransfer]) {
        self.init([KeyTransfer(.first, keys: keys, attempt: 0, stage: .finished)] + departures)
    }

    /// Whether the shard's initial keys are still coming from another shard.
    var isAwaitingInitialKeys: Bool { initialTransfer.map { $0.stage < .handedOver } ?? false }

    /// Whether `attempt` is the transfer's current attempt and is still copying, so that it may write rows into this shard.
    func isCopying(_ attempt: UInt64, _ link: KeyTransfer.Link = .first) -> Bool {
        self[link]?.attempt == attempt && self[link]?.stage == .copying
    }

    /// The transfer that records the shard's initial key range. Below feature level 3 it exists only if a split brought keys here.
    package var initialTransfer: KeyTransfer? { all.first.flatMap { $0.link == .first ? $0 : nil } }

    /// The merge that moves all of this shard's remaining keys to another shard, if there is one.
    package var merge: KeyTransfer? { all.first { if case .mergeInto = $0.link { true } else { false } } }

    package internal(set) subscript(link: KeyTransfer.Link) -> KeyTransfer? {
        get { all.first { $0.link == link } }
        set {
            if let old = self[link], old.stage >= .handedOver {
                invariant(newValue?.stage ?? .calledOff >= .handedOver, "a hand-over that has ended is never taken back")
                invariant(!old.hasLeft || newValue?.keys == old.keys, "no key comes back to a shard that it has left")
            }
            self = KeyTransfers(all.filter { $0.link != link } + (newValue.map { [$0] } ?? []))
        }
    }

    package func serves(_ key: [UInt8]) -> Bool {
        servesAllKeys || hasReceived(key) && !all.contains { $0.hasLeft && $0.keys.contains(key) }
    }

    private func hasReceived(_ key: [UInt8]) -> Bool { all.first?.link != .first || incomingTransfer(of: key) != nil }

    private func incomingTransfer(of key: [UInt8]) -> KeyTransfer? { all.last { $0.hasArrived && $0.keys.contains(key) } }

    /// Whether all of these keys have arrived here, even if they have left since.
    package func hasReceived(_ keys: KeyBounds) -> Bool {
        receivedRanges.reduce([keys]) { missing, range in missing.flatMap { $0.subtracting(range) } }.isEmpty
    }

    private var receivedRanges: [KeyBounds] {
        initialTransfer == nil ? [.all] : all.filter(\.hasArrived).map(\.keys).sorted { $0.lower.precedes($1.lower) }
    }

    /// Whether no key in these ranges has left the shard, and its initial keys have arrived.
    func serves(_ ranges: [KeyBounds]) -> Bool {
        ranges.isEmpty || !isAwaitingInitialKeys && !all.contains { $0.hasLeft && ranges.contains(where: $0.keys.overlaps) }
    }

    /// The ranges that the shard serves, in ascending order.
    package var servedRanges: [KeyBounds] {
        all.filter(\.hasLeft).reduce(receivedRanges) { ranges, transfer in ranges.flatMap { $0.subtracting(transfer.keys) } }
    }

    /// Whether a scan of this shard returns the key. A moving key is returned here until the receiving shard serves it. A scan of the
    /// cluster visits the receiving shard later, and finds the key there.
    func isVisibleInScan(_ key: [UInt8]) -> Bool {
        hasReceived(key) && !all.contains { $0.hasLeft && $0.stage >= .handedOver && $0.keys.contains(key) }
    }

    /// Returns one of the database's counts, such as its number of keys. Rows of keys that the shard does not serve are left out.
    func size(_ column: KeyTransfer.CopyCounts.Column, in database: Database, of rows: some ReadableRows) throws -> Int64 {
        guard !isAwaitingInitialKeys, merge?.stage ?? .copying < .handedOver else { return 0 }
        var size = KeyTransfer.CopyCounts.size(column, in: database, of: rows)
        for transfer in all where !transfer.hasArrived && transfer.copy.size(column, in: database) > 0 {
            let copy = transfer.copy
            // Subtract only rows that still exist. Those of a merge that is still copying do, since a flush would have cancelled the merge.
            let hasRows = try transfer.stage == .copying || copy.hasAllColumns && !copy.isFlushed(in: database, of: rows)
            if hasRows { size -= min(size, copy.size(column, in: database)) }
        }
        return Int64(clamping: size)
    }

    /// Whether `size` is reliable. False during a handover, when the receiver may count the keys already. Also false while a merge that
    /// began below feature level 8 may have uncounted rows of an earlier attempt.
    var hasReliableCounts: Bool {
        all.allSatisfy { transfer in
            guard transfer.link.isMergeFrom, !transfer.hasArrived else { return transfer.stage != .handingOver }
            return transfer.copy.hasAllColumns || transfer.stage == .copying && transfer.copy.sizes.contains { $0 > 0 }
        }
    }

    func serves(_ command: Command, rules: EntryRules) -> Bool {
        if case .mutation(let mutation) = command, mutation.isFlush, !allowsFlush { return false }
        if command.countsKeys, rules >= .level8, !hasReliableCounts { return false }
        return switch command.keys {
        case .none: true
        case .one(let key): serves(key)
        case .several(let keys): keys.allSatisfy(serves) && (rules < .level5 || command.patternKeys(among: boundaryKeys).allSatisfy(serves))
        }
    }

    private var boundaryKeys: [Key] { all.map(\.keys.lower) + all.compactMap(\.keys.upper) }

    /// Whether a flush may run. False while keys are arriving or being handed over: they must not change until the receiver has them.
    private var allowsFlush: Bool { !isAwaitingInitialKeys && !all.contains { $0.stage == .handingOver } }

    /// Whether keys are being copied to this shard, or from it.
    package var isMovingKeys: Bool { all.contains { !$0.isInitialRange && ($0.stage == .copying || $0.stage == .handingOver) } }

    /// Whether a merge is copying rows to this shard.
    var isMerging: Bool { all.contains(where: Self.isIncomingMergeCopy) }

    /// Cancels the incoming merges that are still copying. A flush deletes their rows with the shard's own, so those attempts must not
    /// complete.
    mutating func cancelIncomingMergeCopies() {
        for transfer in all where Self.isIncomingMergeCopy(transfer) { self[transfer.link]?.stage = .calledOff }
    }

    private static func isIncomingMergeCopy(_ transfer: KeyTransfer) -> Bool { transfer.link.isMergeFrom && transfer.stage == .copying }

    /// Returns the key's version for `WATCH`: the slot of its last write, plus the slot count of the shard that it came from. Each shard
    /// numbers its own slots, so this offset keeps versions unique. A transferred row stores its earlier version, negated.
    func modifiedSlot(of key: [UInt8], _ state: KeyState) -> UInt64 {
        let slot = state.modifiedSlot
        return Int64(bitPattern: slot) < 0 ? 0 &- slot : slot &+ ((incomingTransfer(of: key) ?? initialTransfer)?.sourceSlotCount ?? 0)
    }

    /// The highest slot count of the shards that have moved keys here, each as of its handover.
    package var sourceSlotCount: UInt64 { all.reduce(0) { max($0, $1.sourceSlotCount) } }

    /// Returns the modified slot to store in a transferred row. Without the source shard's version, `WATCH` sees the key as changed.
    static func transferredModifiedSlot(former: UInt64?, own: UInt64) -> UInt64 { former.map { 0 &- $0 } ?? own }
}

/// Encodes the answer to `Query.transfers`. A node of release 0.7.0 skips any transfer that has a complete `CopyCounts`. So each transfer is sent
/// without its `CopyCounts`, and the transfer of the initial range is sent a second time, with its `CopyCounts`.
extension KeyTransfers {
    var outcome: Outcome {
        let plain = all.map { transfer in
            var plain = transfer
            if transfer.copy.hasAllColumns { plain.copy = KeyTransfer.CopyCounts() }
            return plain
        }
        return .values((plain + all.filter { $0.link == .first && !$0.copy.sizes.isEmpty }).map(\.bytes))
    }

    package init(answer: [Bytes?]) {
        let found = answer.compactMap { $0.flatMap { try? KeyTransfer(bytes: $0) } }
        self.init(Array(Dictionary(found.map { ($0.link, $0) }) { $1 }.values))
    }
}

extension Command {
    /// Whether the command asks how many keys the shard has.
    var countsKeys: Bool {
        switch self {
        case .query(.count), .query(.databaseSizes), .query(.keyCounts): true
        default: false
        }
    }
}
