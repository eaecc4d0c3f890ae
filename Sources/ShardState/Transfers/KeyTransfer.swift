import Commands
package import Rows

/// Keys that move from one shard to another while both serve (docs/protocol.md, "Moving keys"). Both shards have a record of it.
///
/// A shard's first range is recorded as keys that come to it, without an attempt.
package struct KeyTransfer: Hashable, Sendable {
    /// The numbers are part of the disk format.
    package enum Stage: UInt8, Hashable, Sendable {
        /// The keys are copied, and their former shard serves them.
        case copying = 1
        /// Neither shard serves the keys, until the new one has their last changes.
        case handingOver = 2
        /// The new shard serves the keys. The former one still has their rows.
        case handedOver = 3
        /// The former shard has deleted the rows.
        case finished = 4
    }

    /// The number of the shard that gets the keys. Nil where they come to this one.
    package let receiver: UInt32?
    package let keys: KeyBounds
    /// Each attempt to copy the keys has a number: the slot in which the former shard began it.
    package internal(set) var attempt: UInt64
    package internal(set) var stage: Stage
    /// Where keys have come to this shard: as many slots as the former one had used. See `KeyTransfers.modifiedSlot`.
    package internal(set) var slotsBefore: UInt64

    package init(receiver: UInt32?, keys: KeyBounds, attempt: UInt64, stage: Stage, slotsBefore: UInt64 = 0) {
        self.receiver = receiver
        self.keys = keys
        self.attempt = attempt
        self.stage = stage
        self.slotsBefore = slotsBefore
    }

    /// The range with which the shard has begun, or for which it waits. No keys have been copied.
    package var isFirstRange: Bool { attempt == 0 }

    /// Whether this shard serves a key, as far as this transfer goes.
    func serves(_ key: [UInt8]) -> Bool {
        receiver == nil ? stage >= .handedOver && keys.contains(key) : stage == .copying || !keys.contains(key)
    }
}

extension KeyTransfer.Stage: Comparable {
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

/// The byte form: the receiver's number + 1, or 0, as a varint; the lower bound; the optional upper one; attempt u64, stage u8, slots u64.
extension KeyTransfer: ByteForm {
    package var byteCount: Int { keys.lower.count + (keys.upper?.count ?? 0) + 26 }

    package func write(to writer: inout ByteWriter) {
        writer.writeVarint(receiver.map { UInt64($0) + 1 } ?? 0)
        writer.write(counted: keys.lower)
        writer.write(optional: keys.upper)
        writer.write(attempt)
        writer.write(stage.rawValue)
        writer.write(slotsBefore)
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        let number = try reader.readVarint()
        guard number <= UInt64(UInt32.max) + 1 else { throw .malformed("the number of a shard") }
        let (keys, attempt) = (try KeyBounds(from: &reader), try reader.read(UInt64.self))
        guard let stage = Stage(rawValue: try reader.read()) else { throw .malformed("the stage of a transfer") }
        self.init(
            receiver: number == 0 ? nil : UInt32(number - 1), keys: keys, attempt: attempt, stage: stage, slotsBefore: try reader.read())
    }
}

/// All transfers of a shard's keys. They are replicated state beside its rows.
package struct KeyTransfers: Hashable, Sendable {
    /// First the one that has brought keys here, then ascending by receiver.
    package let all: [KeyTransfer]
    /// Most shards of small clusters need not look at a command's keys.
    let servesAll: Bool

    package init(_ all: [KeyTransfer] = []) {
        self.all = all.sorted { Self.order($0) < Self.order($1) }
        servesAll = all.allSatisfy { $0.receiver == nil && $0.stage >= .handedOver && $0.keys == .all }
    }

    private static func order(_ transfer: KeyTransfer) -> Int64 { transfer.receiver.map(Int64.init) ?? -1 }

    /// Keys come from another shard, which still serves them.
    var isArriving: Bool { incoming.map { $0.stage < .handedOver } ?? false }

    /// Whether this attempt may still write into the shard.
    func isCopying(_ attempt: UInt64) -> Bool { incoming?.attempt == attempt && incoming?.stage == .copying }

    /// The shard's own range. Nil below feature level 3, unless a split has brought keys here.
    package var incoming: KeyTransfer? { all.first.flatMap { $0.receiver == nil ? $0 : nil } }

    package internal(set) subscript(receiver: UInt32?) -> KeyTransfer? {
        get { all.first { $0.receiver == receiver } }
        set { self = KeyTransfers(all.filter { $0.receiver != receiver } + (newValue.map { [$0] } ?? [])) }
    }

    package func serves(_ key: [UInt8]) -> Bool { all.allSatisfy { $0.serves(key) } }

    /// Whether the shard still has all of these keys that it has ever served.
    func serves(_ ranges: [KeyBounds]) -> Bool {
        ranges.isEmpty
            || !isArriving && !all.contains { $0.receiver != nil && $0.stage > .copying && ranges.contains(where: $0.keys.overlaps) }
    }

    /// The same as ranges, ascending.
    package var servedRanges: [KeyBounds] {
        all.reduce([.all]) { ranges, transfer in
            if transfer.receiver == nil { return transfer.stage >= .handedOver ? [transfer.keys] : [] }
            return transfer.stage == .copying ? ranges : ranges.flatMap { $0.subtracting(transfer.keys) }
        }
    }

    /// Whether a scan meets the key here. It comes to the other shard later, which shows its keys once it serves them.
    func shows(_ key: [UInt8]) -> Bool {
        all.allSatisfy { $0.receiver == nil ? $0.serves(key) : $0.stage < .handedOver || !$0.keys.contains(key) }
    }

    func serves(_ command: Command) -> Bool {
        if case .mutation(let mutation) = command, mutation.isFlush, !allowsFlush { return false }
        return switch command.keys {
        case .none: true
        case .one(let key): serves(key)
        case .several(let keys): keys.allSatisfy(serves)
        }
    }

    /// Whatever is handed over must not change until the other shard has it.
    private var allowsFlush: Bool {
        all.allSatisfy { $0.receiver == nil ? $0.stage >= .handedOver : $0.stage != .handingOver }
    }

    /// The slot by which `WATCH` knows the last change of a key, so that no two changes have the same, though the key's shards count their slots apart.
    /// A row that has moved keeps what its former shard said, as a negative number.
    func modifiedSlot(_ state: KeyState?) -> UInt64 {
        guard let slot = state?.modifiedSlot else { return 0 }
        return Int64(bitPattern: slot) < 0 ? 0 &- slot : slot &+ (incoming?.slotsBefore ?? 0)
    }

    /// What the row of a key gets that has moved here. Without a slot of its former shard it counts as changed.
    static func storedSlot(former: UInt64?, own: UInt64) -> UInt64 { former.map { 0 &- $0 } ?? own }
}
