import DecreeCommands
import DecreeRows

extension KeyTransfers {
    private typealias CopyCounts = KeyTransfer.CopyCounts

    /// Applies `command` to the transfers and to `rows`. A `.libraries` command gets here only if its attempt is outdated, since
    /// `StateMachine` applies the others.
    mutating func perform(_ command: TransferCommand, slot: UInt64, on rows: inout some Rows) throws -> Outcome {
        let link = command.link
        let step = command.step
        switch step {
        case .claim(let keys, let isAwaited):
            // Only an empty shard may start to await keys, since the split that brings them first deletes all of the shard's rows.
            let mayClaim = isAwaited ? initialTransfer == nil && rows.count == 0 : initialTransfer?.isInitialRange ?? true
            if mayClaim { self[.first] = KeyTransfer(.first, keys: keys, attempt: 0, stage: isAwaited ? .copying : .finished) }
            return .done
        case .restoreRanges(let transfers):
            if all.isEmpty, rows.count == 0 { self = transfers }
            return .done
        case .begin(_, let keys): return beginAttempt(link, keys, slot: slot)
        case .callOff:
            guard self[link]?.hasLeft != true else { return .integer(Int64(self[link]?.stage.rawValue ?? 0)) }
            self[link] = KeyTransfer(link, keys: self[link]?.keys ?? KeyBounds(lower: [], upper: []), attempt: slot, stage: .calledOff)
            return .done
        case .resumeServing(_, let attempt):
            guard self[link]?.attempt == attempt, self[link]?.stage == .handingOver else { return .failed(.transferOutdated) }
            self[link]?.stage = .copying
            return .done
        case .handOver(_, let attempt):
            guard isCopying(attempt, link) else { return .failed(.transferOutdated) }
            self[link]?.stage = .handingOver
            return .integers([Int64(clamping: rows.time), Int64(clamping: slot &+ sourceSlotCount)])
        case .remove(_, let after, let sizes): return try removeMovedRows(of: link, after: after, sizes: sizes, from: &rows)
        case .prepare(let attempt, let keys, let keepsSizes) where link != .first:
            return try prepareMerge(link, attempt, keys, keepsSizes: keepsSizes, rows)
        case .prepare(let attempt, let keys, _):
            if let initialTransfer {
                if initialTransfer.stage >= .handedOver { return .integer(1) }
                guard attempt > initialTransfer.attempt else { return .failed(.transferOutdated) }
            } else if rows.count > 0 {
                return .failed(.shardNotEmpty)
            }
            if rows.count > 0 { rows.removeAll() }
            self[.first] = KeyTransfer(.first, keys: keys, attempt: attempt, stage: .copying)
            return .integer(0)
        case .clear(let attempt, let after):
            guard var transfer = self[link], isCopying(attempt, link) else { return .failed(.transferOutdated) }
            let next = try Self.removeRows(of: &transfer, after: max(after, transfer.copy.largestRowIDBeforeMerge), from: &rows)
            self[link] = transfer
            return .integer(Int64(clamping: next))
        case .libraries, .merge: return .failed(.transferOutdated)
        case .absentKeys(let attempt, _): return isCopying(attempt) ? .done : .failed(.transferOutdated)
        case .put(let attempt, let parts, let ignoresExpiry):
            guard isCopying(attempt, link) else { return .failed(.transferOutdated) }
            let time = rows.time
            let sizes = link == .first ? nil : CopyCounts.sizes(of: rows)
            if ignoresExpiry { rows.clearTime() }
            defer { rows.advance(to: time) }
            for part in parts { guard try Self.writeTransferredRow(part, slot: slot, on: &rows) else { return .failed(.transferOutdated) } }
            if let sizes, let copied = self[link]?.copy.sizes {
                self[link]?.copy.sizes = zip(copied, zip(CopyCounts.sizes(of: rows), sizes)).map { $0 &+ $1.0 &- $1.1 }
                self[link]?.copy.updateLastRowID(of: rows)
            }
            return .done
        case .open(let attempt, let time, let sourceSlotCount, let recordsSizes):
            guard self[link]?.attempt == attempt, self[link]?.stage != .calledOff else { return .failed(.transferOutdated) }
            if recordsSizes, link == .first, isCopying(attempt) { self[link]?.copy.sizes = CopyCounts.sizes(of: rows) }
            // Adopt the source shard's time, so that keys that had expired there stay expired.
            rows.advance(to: time)
            self[link]?.stage = .handedOver
            self[link]?.sourceSlotCount = sourceSlotCount
            return .done
        }
    }

    private mutating func beginAttempt(_ link: KeyTransfer.Link, _ keys: KeyBounds, slot: UInt64) -> Outcome {
        let existing = self[link]
        let stage = existing?.stage ?? .copying
        // A shard may give away only keys that it has received. To merge into another shard, it must know its own range.
        let knowsKeys: Bool = if case .mergeInto = link { initialTransfer != nil } else { true }
        guard stage != .copying || knowsKeys && hasReceived(keys) else { return .failed(.keysElsewhere) }
        // Exceed the recorded attempt number too: `restoreRanges` sets it above any number that the shard's lost group used.
        let attempt = max(slot, (existing?.attempt ?? 0) &+ 1)
        self[link] = KeyTransfer(
            link, keys: stage == .copying ? keys : existing?.keys ?? keys, attempt: attempt, stage: stage,
            copy: existing?.copy ?? CopyCounts())
        return .integers([Int64(clamping: attempt), Int64(stage.rawValue)])
    }

    private mutating func removeMovedRows(of link: KeyTransfer.Link, after id: UInt64, sizes: [UInt64], from rows: inout some Rows) throws
        -> Outcome
    {
        guard var transfer = self[link], transfer.hasLeft else { return .failed(.transferOutdated) }
        if transfer.stage == .handingOver, !sizes.isEmpty {
            transfer.copy.sizes = sizes
            transfer.copy.updateLastRowID(of: rows)
        }
        let next = try Self.removeRows(of: &transfer, after: id, from: &rows)
        transfer.stage = next == 0 ? .finished : .handedOver
        if next == 0 { transfer.copy = CopyCounts() }
        self[link] = transfer
        return .integer(Int64(clamping: next))
    }

    private mutating func prepareMerge(_ link: KeyTransfer.Link, _ attempt: UInt64, _ keys: KeyBounds, keepsSizes: Bool, _ rows: some Rows)
        throws -> Outcome
    {
        let existing = self[link]
        if existing?.hasArrived == true { return .integer(1) }
        guard attempt > existing?.attempt ?? 0 else { return .failed(.transferOutdated) }
        // Refuse until this shard has its initial keys, since a split could still empty it. Also refuse a range that is not adjacent, since
        // a command with a key pattern is checked only at the two ends of the pattern's range.
        let lowest = all.filter(\.hasArrived).map(\.keys.lower).min { $0.precedes($1) }
        guard initialTransfer?.hasArrived == true, keys.upper == lowest else { return .failed(.keysElsewhere) }
        var copy = CopyCounts()
        if keepsSizes, let earlier = existing?.copy, earlier.hasAllColumns {
            copy = earlier
            try copy.forgetFlushedRows(of: rows)
        } else {
            copy.largestRowIDBeforeMerge = existing?.copy.largestRowIDBeforeMerge ?? rows.largestID
            copy.sizes = Array(repeating: 0, count: keepsSizes && existing == nil ? CopyCounts.fullSizesLength : Database.count)
        }
        self[link] = KeyTransfer(link, keys: keys, attempt: attempt, stage: .copying, copy: copy)
        return .integer(0)
    }

    /// The most rows that one command examines.
    private static let rowsExaminedPerStepMax = 500

    /// Deletes the transfer's rows in one page after `id`. Returns the id after which to continue, or 0 at the end.
    private static func removeRows(of transfer: inout KeyTransfer, after id: UInt64, from rows: inout some Rows) throws -> UInt64 {
        try transfer.copy.forgetFlushedRows(of: rows)
        let page = try rows.keys(after: id, limit: rowsExaminedPerStepMax)
        let before = CopyCounts.sizes(of: rows)
        for row in page where transfer.keys.contains(row.key) { _ = try rows.remove(row.key) }
        let removed = zip(before, CopyCounts.sizes(of: rows)).map { $0 - min($0, $1) }
        transfer.copy.sizes = zip(transfer.copy.sizes, removed).map { $0 - min($0, $1) }
        return page.count < rowsExaminedPerStepMax ? 0 : page.last?.id ?? 0
    }

    /// Writes one transferred row. Returns false if the shard lacks the collection to which it belongs.
    private static func writeTransferredRow(_ part: TransferredRow, slot: UInt64, on rows: inout some Rows) throws -> Bool {
        switch part {
        case .removed(let key): _ = try rows.remove(key)
        case .string(let key, let value, let expiresAt, let former):
            let slot = transferredModifiedSlot(former: former, own: slot)
            try rows.put(key, value, expiry: expiresAt.map { .at($0) } ?? .never, slot: slot)
        case .collection(let key, let source, let expiresAt, let isNew, let former):
            let slot = transferredModifiedSlot(former: former, own: slot)
            if isNew { _ = try rows.remove(key) }
            guard var collection = isNew ? Collection(kind: source.kind, id: rows.nextCollectionID) : try existingCollection(key, rows)
            else {
                return false
            }
            collection.count = source.count
            collection.details = source.details
            collection.order = source.order
            try rows.put(key, collection, expiry: expiresAt.map { .at($0) } ?? .never, slot: slot)
        case .elements(let key, let changes):
            guard var collection = try existingCollection(key, rows) else { return false }
            for change in changes { try rows.change(change.subkey, to: change.value, in: &collection) }
            // Keep the key's modified slot. Changing elements also changes the key's row, and the source shard resends that row.
            try rows.put(key, collection, expiry: .unchanged, slot: try rows.state(of: key)?.modifiedSlot ?? slot)
        }
        return true
    }

    private static func existingCollection(_ key: [UInt8], _ rows: some Rows) throws -> Collection? {
        try rows.state(of: key)?.kind == nil ? nil : rows.collection(of: key)
    }
}
