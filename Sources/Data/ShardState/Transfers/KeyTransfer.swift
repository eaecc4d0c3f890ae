package import DecreeRows

/// A range of keys that moves from one shard to another while both keep serving (docs/internals/moving-keys.md). Both shards record it.
///
/// A shard's initial range is recorded as an incoming transfer without an attempt.
package struct KeyTransfer: Hashable, Sendable {
    /// The direction of a transfer, and the number of the other shard. A shard has at most one transfer for each link.
    package enum Link: Hashable, Comparable, Sendable {
        /// The shard's initial keys.
        case first
        case split(to: UInt32)
        case mergeInto(UInt32)
        case mergeFrom(UInt32)
    }

    /// How far a transfer has come. The raw values are part of the disk format.
    package enum Stage: UInt8, Hashable, Sendable {
        /// The transfer is cancelled: an operator cancelled a split permanently, or a flush invalidated one attempt of a merge.
        case calledOff = 0
        /// The keys are being copied, and the source shard still serves them.
        case copying = 1
        /// Neither shard serves the keys, until the receiver has their last changes.
        case handingOver = 2
        /// The receiver serves the keys. The source still has their rows.
        case handedOver = 3
        /// The source has deleted the rows.
        case finished = 4
    }

    package let link: Link
    package let keys: KeyBounds
    /// The number of the current attempt to copy the keys. It is the source's slot at which the attempt began, raised if necessary to
    /// exceed the previous number.
    package internal(set) var attempt: UInt64
    package internal(set) var stage: Stage
    /// For an incoming transfer, the source shard's slot count at the handover. It offsets `WATCH` versions (`KeyTransfers.modifiedSlot`).
    package internal(set) var sourceSlotCount: UInt64
    /// The counts of the moving rows. Empty for a split below feature level 8.
    package internal(set) var copy: CopyCounts

    package init(_ link: Link, keys: KeyBounds, attempt: UInt64, stage: Stage, sourceSlotCount: UInt64 = 0, copy: CopyCounts = CopyCounts())
    {
        self.link = link
        self.keys = keys
        self.attempt = attempt
        self.stage = stage
        self.sourceSlotCount = sourceSlotCount
        self.copy = copy
    }

    /// The number of the shard that receives the keys. Nil for an incoming transfer.
    package var receiver: UInt32? {
        switch link {
        case .split(let receiver), .mergeInto(let receiver): receiver
        case .first, .mergeFrom: nil
        }
    }

    /// Whether this is not a real transfer, but only records the key range that the shard started with or is waiting for.
    package var isInitialRange: Bool { attempt == 0 }

    /// This shard has begun to serve the keys.
    package var hasArrived: Bool { receiver == nil && stage >= .handedOver }

    /// This shard has stopped serving the keys.
    package var hasLeft: Bool { receiver != nil && stage > .copying }
}

extension KeyTransfer.Stage: Comparable {
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

extension KeyTransfer.Link {
    private static let linkKindOffset: Int64 = 1 << 32

    var isMergeFrom: Bool { if case .mergeFrom = self { true } else { false } }

    /// The link as the table stores it: the other shard's number, plus 2^32 for `mergeInto` or 2^33 for `mergeFrom`. `first` is -1.
    package var number: Int64 {
        switch self {
        case .first: -1
        case .split(let shard): Int64(shard)
        case .mergeInto(let shard): Int64(shard) + Self.linkKindOffset
        case .mergeFrom(let shard): Int64(shard) + 2 * Self.linkKindOffset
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

/// The byte form: the link's number + 1 as a varint; the lower bound; the optional upper bound; attempt u64, stage u8, slots u64. The
/// `CopyCounts` follows for an incoming merge, and for any other transfer if bit 7 of the stage is set.
extension KeyTransfer: ByteForm {
    private static let hasCopyFlag: UInt8 = 0x80

    package var byteCount: Int { keys.lower.count + (keys.upper?.count ?? 0) + copy.byteCount + 26 }

    package func write(to writer: inout ByteWriter) {
        writer.writeVarint(UInt64(link.number + 1))
        writer.write(counted: keys.lower)
        writer.write(optional: keys.upper)
        writer.write(attempt)
        let isMarked = !link.isMergeFrom && !copy.sizes.isEmpty
        writer.write(isMarked ? stage.rawValue | Self.hasCopyFlag : stage.rawValue)
        writer.write(sourceSlotCount)
        if isMarked || link.isMergeFrom { copy.write(to: &writer) }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        guard let link = Link(number: Int64(clamping: try reader.readVarint()) - 1) else { throw .malformed("the number of a shard") }
        let keys = try KeyBounds(from: &reader)
        let attempt = try reader.read(UInt64.self)
        let marked = try reader.read(UInt8.self)
        guard let stage = Stage(rawValue: marked & ~Self.hasCopyFlag) else { throw .malformed("the stage of a transfer") }
        self.init(link, keys: keys, attempt: attempt, stage: stage, sourceSlotCount: try reader.read())
        if marked != stage.rawValue || link.isMergeFrom { copy = try CopyCounts(from: &reader) }
    }
}
