import Commands
import Rows

extension KeyTransfers {
    /// Applies `command` to the transfers and to `rows`. `StateMachine` applies a `.libraries` command of the current attempt itself, so
    /// only an outdated one arrives here.
    mutating func perform(_ command: TransferCommand, slot: UInt64, on rows: inout some Rows) throws -> Outcome {
        switch command {
        case .claim(let keys, let isAwaited):
            // A split empties the shard that awaits its keys, so a shard that has rows must not start to await any.
            let mayClaim = isAwaited ? incoming == nil && rows.count == 0 : incoming?.isFirstRange ?? true
            if mayClaim { self[nil] = KeyTransfer(receiver: nil, keys: keys, attempt: 0, stage: isAwaited ? .copying : .finished) }
            return .done
        case .begin(let receiver, let keys):
            let existing = self[receiver]
            let stage = existing?.stage ?? .copying
            // A shard that received its keys from another shard may give away only keys that it has received.
            let hasKeys = incoming.map { $0.stage >= .handedOver && $0.keys.contains(keys) } ?? true
            guard stage > .copying || hasKeys else { return .failed(.keysElsewhere) }
            self[receiver] = KeyTransfer(
                receiver: receiver, keys: stage > .copying ? existing?.keys ?? keys : keys, attempt: slot, stage: stage)
            return .integers([Int64(clamping: slot), Int64(stage.rawValue)])
        case .takeBack(let receiver, let attempt):
            guard self[receiver]?.attempt == attempt, self[receiver]?.stage == .handingOver else {
                return .failed(.transferOutdated)
            }
            self[receiver]?.stage = .copying
            return .done
        case .handOver(let receiver, let attempt):
            guard self[receiver]?.attempt == attempt, self[receiver]?.stage == .copying else { return .failed(.transferOutdated) }
            self[receiver]?.stage = .handingOver
            return .integers([Int64(clamping: rows.time), Int64(clamping: slot &+ (incoming?.slotsBefore ?? 0))])
        case .remove(let receiver, let after): return try remove(receiver, after: after, from: &rows)
        case .prepare(let attempt, let keys):
            if let incoming {
                if incoming.stage >= .handedOver { return .integer(1) }
                guard attempt > incoming.attempt else { return .failed(.transferOutdated) }
            } else if rows.count > 0 {
                return .failed(.shardNotEmpty)
            }
            if rows.count > 0 { rows.removeAll() }
            self[nil] = KeyTransfer(receiver: nil, keys: keys, attempt: attempt, stage: .copying)
            return .integer(0)
        case .libraries: return .failed(.transferOutdated)
        case .absentKeys(let attempt, _): return isCopying(attempt) ? .done : .failed(.transferOutdated)
        case .put(let attempt, let parts, let ignoresExpiry):
            guard isCopying(attempt) else { return .failed(.transferOutdated) }
            let time = rows.time
            if ignoresExpiry { rows.forgetTime() }
            defer { rows.advance(to: time) }
            for part in parts { guard try Self.put(part, slot: slot, on: &rows) else { return .failed(.transferOutdated) } }
            return .done
        case .open(let attempt, let time, let slotsBefore):
            guard incoming?.attempt == attempt else { return .failed(.transferOutdated) }
            // Adopts the former shard's time, so that keys that had expired there stay expired.
            rows.advance(to: time)
            self[nil]?.stage = .handedOver
            self[nil]?.slotsBefore = slotsBefore
            return .done
        }
    }

    /// The most rows that one `.remove` command examines.
    private static let removedAtOnceMax = 500

    private mutating func remove(_ receiver: UInt32, after id: UInt64, from rows: inout some Rows) throws -> Outcome {
        guard let transfer = self[receiver], transfer.stage > .copying else { return .failed(.transferOutdated) }
        let page = try rows.keys(after: id, limit: Self.removedAtOnceMax)
        for row in page where transfer.keys.contains(row.key) { _ = try rows.remove(row.key) }
        let isLast = page.count < Self.removedAtOnceMax
        self[receiver]?.stage = isLast ? .finished : .handedOver
        return .integer(isLast ? 0 : Int64(clamping: page.last?.id ?? 0))
    }

    /// Returns false if the shard lacks the collection to which the part belongs.
    private static func put(_ part: TransferredRow, slot: UInt64, on rows: inout some Rows) throws -> Bool {
        switch part {
        case .removed(let key): _ = try rows.remove(key)
        case .string(let key, let value, let expiresAt, let former):
            let slot = storedSlot(former: former, own: slot)
            try rows.put(key, value, expiry: expiresAt.map { .at($0) } ?? .never, slot: slot)
        case .collection(let key, let source, let expiresAt, let isNew, let former):
            let slot = storedSlot(former: former, own: slot)
            if isNew { _ = try rows.remove(key) }
            guard var collection = isNew ? Collection(kind: source.kind, id: rows.nextCollection) : try existing(key, rows) else {
                return false
            }
            (collection.count, collection.details) = (source.count, source.details)
            try rows.put(key, collection, expiry: expiresAt.map { .at($0) } ?? .never, slot: slot)
        case .elements(let key, let changes):
            guard var collection = try existing(key, rows) else { return false }
            for change in changes { try rows.change(change.subkey, to: change.value, in: &collection) }
            // Keeps the key's modified slot. A change of elements also changes the key's row, and the former shard resends that row.
            try rows.put(key, collection, expiry: .unchanged, slot: try rows.state(of: key)?.modifiedSlot ?? slot)
        }
        return true
    }

    private static func existing(_ key: [UInt8], _ rows: some Rows) throws -> Collection? {
        try rows.state(of: key)?.kind == nil ? nil : rows.collection(of: key)
    }
}
