package import DecreeRows

/// Keys that move from one shard to another while both serve (docs/internals/moving-keys.md). Both shards have a record of it.
///
/// A shard's first range is recorded as keys that come to it, without an attempt.
package struct KeyTransfer: Hashable, Sendable {
    /// Which way the keys take. A shard has one transfer for each. The other shard is named by its number.
    package enum Link: Hashable, Comparable, Sendable {
        /// The keys with which this shard begins.
        case first
        case split(to: UInt32)
        case mergeInto(UInt32)
        case mergeFrom(UInt32)
    }

    /// The numbers are part of the disk format.
    package enum Stage: UInt8, Hashable, Sendable {
        /// The keys stay where they are. An operator has ended a split for good, or a flush has spoilt one attempt of a merge.
        case calledOff = 0
        /// The keys are copied, and their former shard serves them.
        case copying = 1
        /// Neither shard serves the keys, until the new one has their last changes.
        case handingOver = 2
        /// The new shard serves the keys. The former one still has their rows.
        case handedOver = 3
        /// The former shard has deleted the rows.
        case finished = 4
    }

    package let link: Link
    package let keys: KeyBounds
    /// Each attempt to copy the keys has a higher number: the slot in which the former shard began it, unless the last one was higher.
    package internal(set) var attempt: UInt64
    package internal(set) var stage: Stage
    /// Where keys have come to this shard: as many slots as the former one had used. See `KeyTransfers.modifiedSlot`.
    package internal(set) var slotsBefore: UInt64
    /// Empty for a split below feature level 8.
    package internal(set) var copy: Copy

    package init(_ link: Link, keys: KeyBounds, attempt: UInt64, stage: Stage, slotsBefore: UInt64 = 0, copy: Copy = Copy()) {
        self.link = link
        self.keys = keys
        self.attempt = attempt
        self.stage = stage
        self.slotsBefore = slotsBefore
        self.copy = copy
    }

    /// The number of the shard that gets the keys. Nil where they come to this one.
    package var receiver: UInt32? {
        switch link {
        case .split(let receiver), .mergeInto(let receiver): receiver
        case .first, .mergeFrom: nil
        }
    }

    /// The range with which the shard has begun, or for which it waits. No keys have been copied.
    package var isFirstRange: Bool { attempt == 0 }

    /// This shard has begun to serve the keys.
    package var hasArrived: Bool { receiver == nil && stage >= .handedOver }

    /// This shard has stopped serving the keys.
    package var hasLeft: Bool { receiver != nil && stage > .copying }
}

extension KeyTransfer.Stage: Comparable {
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

extension KeyTransfer.Link {
    private static let shardCount: Int64 = 1 << 32

    var isMergeFrom: Bool { if case .mergeFrom = self { true } else { false } }

    /// As the table has it: a shard's number, plus 2^32 for a merge into it, and 2^33 for one from it. The first keys have -1.
    package var number: Int64 {
        switch self {
        case .first: -1
        case .split(let shard): Int64(shard)
        case .mergeInto(let shard): Int64(shard) + Self.shardCount
        case .mergeFrom(let shard): Int64(shard) + 2 * Self.shardCount
        }
    }

    package init?(number: Int64) {
        let shard = UInt32(truncatingIfNeeded: number)
        guard let link = [Self.first, .split(to: shard), .mergeInto(shard), .mergeFrom(shard)].first(where: { $0.number == number }) else {
            return nil
        }
        self = link
    }
}

/// The byte form: the link's number + 1 as a varint; the lower bound; the optional upper one; attempt u64, stage u8, slots u64. Keys that come
/// by a merge also have their `Copy`. Other transfers have it if bit 7 of the stage is set.
extension KeyTransfer: ByteForm {
    private static let hasCopy: UInt8 = 0x80

    package var byteCount: Int { keys.lower.count + (keys.upper?.count ?? 0) + copy.byteCount + 26 }

    package func write(to writer: inout ByteWriter) {
        writer.writeVarint(UInt64(link.number + 1))
        writer.write(counted: keys.lower)
        writer.write(optional: keys.upper)
        writer.write(attempt)
        let isMarked = !link.isMergeFrom && !copy.sizes.isEmpty
        writer.write(isMarked ? stage.rawValue | Self.hasCopy : stage.rawValue)
        writer.write(slotsBefore)
        if isMarked || link.isMergeFrom { copy.write(to: &writer) }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        guard let link = Link(number: Int64(clamping: try reader.readVarint()) - 1) else { throw .malformed("the number of a shard") }
        let keys = try KeyBounds(from: &reader)
        let attempt = try reader.read(UInt64.self)
        let marked = try reader.read(UInt8.self)
        guard let stage = Stage(rawValue: marked & ~Self.hasCopy) else { throw .malformed("the stage of a transfer") }
        self.init(link, keys: keys, attempt: attempt, stage: stage, slotsBefore: try reader.read())
        if marked != stage.rawValue || link.isMergeFrom { copy = try Copy(from: &reader) }
    }
}
