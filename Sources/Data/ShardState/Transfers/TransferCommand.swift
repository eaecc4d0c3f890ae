package import DecreeRows

/// A log command of the source shard or the receiving shard, while keys move between them.
package enum TransferCommand: Hashable, Sendable {
    /// Records the shard's initial key range, outside of which it serves no keys. With `isAwaited`, the shard serves nothing until a split
    /// has brought those keys.
    case claim(KeyBounds, isAwaited: Bool)
    /// Rebuilds the transfers of a shard that lost its data and restarted empty: its initial range, and the ranges that it may have given
    /// away before the loss.
    case restoreRanges(KeyTransfers)

    // Commands for the source shard.

    /// Begins a new attempt to copy the keys. The outcome is the attempt's number, and the stage that the transfer had already reached.
    case begin(receiver: UInt32, KeyBounds)
    /// Cancels the split. If the keys were already handed over, it changes nothing, and the outcome is the transfer's stage.
    case callOff(receiver: UInt32)
    /// Resumes serving the keys here, because the receiver lost its copy.
    case resumeServing(receiver: UInt32, attempt: UInt64)
    /// Stops serving the keys. The outcome is the shard's time and its slot count, which the receiver needs for `open`.
    case handOver(receiver: UInt32, attempt: UInt64)
    /// Deletes one page of the moved rows with ids above `after`, once the receiver serves the keys. The outcome is the next `after`, or 0
    /// at the end. The first such command carries `sizes`, the receiver's counts of those rows (`KeyTransfer.CopyCounts`).
    case remove(receiver: UInt32, after: UInt64, sizes: [UInt64] = [])

    // Commands for the receiving shard.

    /// Empties the shard before a new attempt copies the keys. The outcome is 1 if the shard already serves those keys, and otherwise 0.
    /// With `keepsSizes`, a merge keeps the row counts of its earlier attempts until `clear` has deleted those rows.
    case prepare(attempt: UInt64, KeyBounds, keepsSizes: Bool = false)
    /// Deletes one page of the rows that earlier attempts of a merge copied, like `remove`. In a merge, `prepare` can't empty the shard.
    case clear(attempt: UInt64, after: UInt64)
    /// Writes copied rows. With `ignoresExpiry`, only the source shard decides what has expired. Release 0.2.0 used this shard's time.
    case put(attempt: UInt64, [TransferredRow], ignoresExpiry: Bool = true)
    case libraries(attempt: UInt64, LibraryChange)
    /// The source shard's versions of absent keys for `WATCH`, as of the handover.
    case absentKeys(attempt: UInt64, AbsentKeys)
    /// Starts serving the keys, all of which have arrived. With `recordsSizes`, it records their counts for the source shard's `remove`.
    case open(attempt: UInt64, time: UInt64, sourceSlotCount: UInt64, recordsSizes: Bool = false)

    /// Makes one of the commands above part of a merge, and names the source shard. Both shards of a merge get their commands in this form.
    indirect case merge(of: UInt32, TransferCommand)

    /// The command, unwrapped if it is a `merge`.
    package var step: TransferCommand { if case .merge(_, let step) = self { step } else { self } }

    /// The transfer that the command is about.
    package var link: KeyTransfer.Link {
        let source: UInt32? = if case .merge(let source, _) = self { source } else { nil }
        switch step {
        case .begin(let receiver, _), .callOff(let receiver), .resumeServing(let receiver, _), .handOver(let receiver, _),
            .remove(let receiver, _, _):
            return source == nil ? .split(to: receiver) : .mergeInto(receiver)
        case .claim, .restoreRanges, .prepare, .clear, .put, .libraries, .absentKeys, .open, .merge:
            return source.map { .mergeFrom($0) } ?? .first
        }
    }

    var needsDiskSpace: Bool { if case .put = step { true } else { false } }

    var neededLevel: UInt16 {
        switch self {
        case .open(_, _, _, recordsSizes: true), .prepare(_, _, keepsSizes: true): 8
        case .remove(_, _, let sizes) where !sizes.isEmpty: 8
        case .merge(_, let step): step.neededLevel
        default: 0
        }
    }
}

/// A key's value, or a part of it, on its way to another shard. `modifiedSlot` is the key's `WATCH` version in the source shard.
package enum TransferredRow: Hashable, Sendable {
    case string(key: [UInt8], value: [UInt8], expiresAt: UInt64?, modifiedSlot: UInt64? = nil)
    /// A collection's row, without its elements. With `isNew`, the receiver does not have this collection yet, and first deletes the key's
    /// current value.
    case collection(key: [UInt8], Collection, expiresAt: UInt64?, isNew: Bool, modifiedSlot: UInt64? = nil)
    /// Changed elements of a collection that the receiver already has. A nil value deletes the element.
    case elements(key: [UInt8], [ChangedElement])
    case removed(key: [UInt8])

    package struct ChangedElement: Hashable, Sendable {
        package let subkey: [UInt8]
        package let value: [UInt8]?

        package init(subkey: [UInt8], value: [UInt8]?) {
            self.subkey = subkey
            self.value = value
        }
    }

    package var byteCount: Int {
        switch self {
        case .string(let key, let value, _, _): key.count + value.count + 24
        case .collection(let key, let collection, _, _, _): key.count + (collection.order?.count ?? 0) + 100
        case .elements(let key, let changes): changes.reduce(key.count + 8) { $0 + $1.subkey.count + ($1.value?.count ?? 0) + 6 }
        case .removed(let key): key.count + 4
        }
    }
}

/// The byte form: a tag u8, then the operands in order. Shards are u32. Attempts, ids, times and slots are u64. Key bounds are as in
/// `KeyTransfer.swift`. Rows and sizes are lists with a varint count, and each size is a varint.
extension TransferCommand {
    var byteCount: Int {
        switch self {
        case .claim(let keys, _), .begin(_, let keys), .prepare(_, let keys, _): keys.lower.count + (keys.upper?.count ?? 0) + 16
        case .restoreRanges(let transfers): transfers.all.reduce(16) { $0 + $1.byteCount }
        case .callOff, .resumeServing, .handOver, .clear, .open: 25
        case .remove(_, _, let sizes): 4 * sizes.count + 25
        case .merge(_, let step): step.byteCount + 5
        case .put(_, let parts, _): parts.reduce(14) { $0 + $1.byteCount }
        case .libraries(_, let change): change.byteCount + 9
        case .absentKeys(_, let keys): keys.byteCount + 9
        }
    }

    func write(to writer: inout ByteWriter) {
        func write(_ number: UInt8, _ receiver: UInt32? = nil, _ numbers: UInt64..., keys: KeyBounds? = nil) {
            writer.write(number)
            if let receiver { writer.write(receiver) }
            for number in numbers { writer.write(number) }
            if let keys {
                writer.write(counted: keys.lower)
                writer.write(optional: keys.upper)
            }
        }
        switch self {
        case .begin(let receiver, let keys): write(1, receiver, keys: keys)
        case .resumeServing(let receiver, let attempt): write(2, receiver, attempt)
        case .handOver(let receiver, let attempt): write(3, receiver, attempt)
        case .remove(let receiver, let after, let sizes):
            write(sizes.isEmpty ? 4 : 18, receiver, after)
            if !sizes.isEmpty { writer.write(list: sizes) { $0.writeVarint($1) } }
        case .prepare(let attempt, let keys, let keepsSizes): write(keepsSizes ? 19 : 5, nil, attempt, keys: keys)
        case .put(let attempt, let parts, let ignoresExpiry):
            write(ignoresExpiry ? 8 : 6, nil, attempt)
            writer.write(list: parts) { $1.write(to: &$0) }
        case .open(let attempt, let time, let sourceSlotCount, let recordsSizes):
            write(recordsSizes ? 17 : 7, nil, attempt, time, sourceSlotCount)
        case .libraries(let attempt, let change):
            write(9, nil, attempt)
            change.write(to: &writer)
        case .absentKeys(let attempt, let keys):
            write(12, nil, attempt)
            keys.write(to: &writer)
        case .claim(let keys, let isAwaited): write(isAwaited ? 11 : 10, keys: keys)
        case .callOff(let receiver): write(13, receiver)
        case .clear(let attempt, let after): write(14, nil, attempt, after)
        case .merge(let source, let step):
            write(15, source)
            step.write(to: &writer)
        case .restoreRanges(let transfers):
            write(16)
            writer.write(list: transfers.all) { $1.write(to: &$0) }
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        let number: UInt8 = try reader.read()
        guard number == 15 else {
            self = try TransferCommand(number, from: &reader)
            return
        }
        self = .merge(of: try reader.read(), try TransferCommand(try reader.read(), from: &reader))
    }

    private init(_ number: UInt8, from reader: inout ByteReader) throws(CodingError) {
        switch number {
        case 1: self = .begin(receiver: try reader.read(), try KeyBounds(from: &reader))
        case 2: self = .resumeServing(receiver: try reader.read(), attempt: try reader.read())
        case 3: self = .handOver(receiver: try reader.read(), attempt: try reader.read())
        case 4: self = .remove(receiver: try reader.read(), after: try reader.read())
        case 5, 19: self = .prepare(attempt: try reader.read(), try KeyBounds(from: &reader), keepsSizes: number == 19)
        case 6, 8: self = .put(attempt: try reader.read(), try reader.readList(TransferredRow.init(from:)), ignoresExpiry: number == 8)
        case 7, 17:
            self = .open(
                attempt: try reader.read(), time: try reader.read(), sourceSlotCount: try reader.read(), recordsSizes: number == 17)
        case 9: self = .libraries(attempt: try reader.read(), try LibraryChange(from: &reader))
        case 10, 11: self = .claim(try KeyBounds(from: &reader), isAwaited: number == 11)
        case 12: self = .absentKeys(attempt: try reader.read(), try AbsentKeys(from: &reader))
        case 13: self = .callOff(receiver: try reader.read())
        case 14: self = .clear(attempt: try reader.read(), after: try reader.read())
        case 16:
            let all = try reader.readList(KeyTransfer.init(from:))
            let isOrdered = all.first?.link == .first && zip(all, all.dropFirst()).allSatisfy { $0.link < $1.link }
            guard isOrdered, all.allSatisfy({ $0.hasArrived || $0.hasLeft }) else { throw .malformed("the keys of an empty shard") }
            self = .restoreRanges(KeyTransfers(all))
        case 18:
            let (receiver, after): (UInt32, UInt64) = (try reader.read(), try reader.read())
            let sizes = try reader.readList { (item) throws(CodingError) in try item.readVarint() }
            guard sizes.count == KeyTransfer.CopyCounts.fullSizesLength else { throw .malformed("the sizes of the databases") }
            self = .remove(receiver: receiver, after: after, sizes: sizes)
        default: throw .malformed("a transfer of keys")
        }
    }
}

extension KeyBounds {
    init(from reader: inout ByteReader) throws(CodingError) {
        self.init(lower: try reader.readCounted(), upper: try reader.readOptional())
    }
}

/// The byte form: a tag u8 (1 string, 2 collection, 3 new collection, 4 elements, 5 removed), the modified slot as a varint if the tag has
/// bit 7 set, and the key. Then one of these follows:
/// - for a string, the value and its expiry u64 (0 for never)
/// - for a collection, its kind u8, bytes and expiry
/// - for elements, their count, and each one's subkey and optional value
extension TransferredRow {
    private static let hasSlotFlag: UInt8 = 0x80

    fileprivate func write(to writer: inout ByteWriter) {
        func write(form: UInt8, _ modifiedSlot: UInt64?) {
            writer.write(modifiedSlot == nil ? form : form | Self.hasSlotFlag)
            if let modifiedSlot { writer.writeVarint(modifiedSlot) }
        }
        switch self {
        case .string(let key, let value, let expiresAt, let modifiedSlot):
            write(form: 1, modifiedSlot)
            writer.write(counted: key)
            writer.write(counted: value)
            writer.write(expiresAt ?? 0)
        case .collection(let key, let collection, let expiresAt, let isNew, let modifiedSlot):
            write(form: isNew ? 3 : 2, modifiedSlot)
            writer.write(counted: key)
            writer.write(collection.kind.rawValue)
            writer.write(counted: collection.bytes)
            writer.write(expiresAt ?? 0)
        case .elements(let key, let changes):
            writer.write(4 as UInt8)
            writer.write(counted: key)
            writer.write(list: changes) { writer, change in
                writer.write(counted: change.subkey)
                writer.write(optional: change.value)
            }
        case .removed(let key):
            writer.write(5 as UInt8)
            writer.write(counted: key)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(CodingError) {
        let first = try reader.read(UInt8.self)
        let form = first & ~Self.hasSlotFlag
        let modifiedSlot = form == first ? nil : try reader.readVarint()
        let key = try reader.readCounted()
        func expiry(_ reader: inout ByteReader) throws(CodingError) -> UInt64? {
            let instant = try reader.read(UInt64.self)
            return instant == 0 ? nil : instant
        }
        switch form {
        case 1: self = .string(key: key, value: try reader.readCounted(), expiresAt: try expiry(&reader), modifiedSlot: modifiedSlot)
        case 2, 3:
            guard let kind = Collection.Kind(rawValue: try reader.read()),
                let collection = Collection(kind: kind, bytes: try reader.readCounted())
            else { throw .malformed("a collection") }
            self = .collection(key: key, collection, expiresAt: try expiry(&reader), isNew: form == 3, modifiedSlot: modifiedSlot)
        case 4 where modifiedSlot == nil:
            let changes = try reader.readList { (reader) throws(CodingError) in
                ChangedElement(subkey: try reader.readCounted(), value: try reader.readOptional())
            }
            self = .elements(key: key, changes)
        case 5 where modifiedSlot == nil: self = .removed(key: key)
        default: throw .malformed("a row that moves")
        }
    }
}
