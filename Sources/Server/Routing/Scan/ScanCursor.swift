/// The position of a `SCAN` over all shards, as one number that the client hands back. It holds the shard's index, and the row id after
/// which the scan continues. 0 is both the start and the end. There are two encodings:
///
///                     bits 48…62   bit 47   bits 37…46   bits 0…36
///     plain           shard        row id
///     high-shard      31 − top     1        shard        row id        top: the row id's bits 37…41
///
/// Many clients keep numbers as doubles, which are exact only below 2^53. The plain encoding stays below that for the first 32 shards.
/// Higher shards use the high-shard encoding, which stays below 2^53 as well.
///
/// Nodes of the first release know only the plain encoding, and a scan may move between such a node and a newer one. Bit 47 tells the
/// encodings apart: in a plain cursor it would be part of a row id so large that it never occurs. An old node reads a high-shard cursor as
/// a position after the last row of one of the first 32 shards. It continues with the next shard, which is never past the correct one. So
/// it returns some keys again, but skips none.
package struct ScanCursor: Hashable, Sendable {
    package let shardOrdinal: Int
    package let afterRowID: UInt64

    private static let shardOrdinalMax = 0x7FFF
    package static let rowIDMax: UInt64 = 1 << 48 - 1
    /// The lowest shard index that uses the high-shard encoding. The plain encoding puts the index in bits 48 and up. From this index on,
    /// such a cursor would reach 2^53, and lose precision in clients that keep it as a double.
    private static let firstHighShardOrdinal = 32
    private static let highShardEncodingFlag: UInt64 = 1 << 47
    private static let highShardEncodingOrdinalMax = 0x3FF
    private static let highShardEncodingRowIDMax: UInt64 = 1 << 42 - 1
    private static let rowIDLowBitsMask: UInt64 = 1 << 37 - 1

    /// Returns nil if the shard's index or the row id is too large to encode in a cursor.
    package init?(shardOrdinal: Int, afterRowID: UInt64) {
        guard 0...Self.shardOrdinalMax ~= shardOrdinal, afterRowID <= Self.rowIDMax else { return nil }
        self.shardOrdinal = shardOrdinal
        self.afterRowID = afterRowID
    }

    package init(rawValue: UInt64) {
        let high = Int(rawValue >> 48)
        if high < Self.firstHighShardOrdinal, rawValue & Self.highShardEncodingFlag != 0 {
            shardOrdinal = Int(rawValue >> 37) & Self.highShardEncodingOrdinalMax
            afterRowID = UInt64(Self.firstHighShardOrdinal - 1 - high) << 37 | rawValue & Self.rowIDLowBitsMask
        } else {
            shardOrdinal = high
            afterRowID = rawValue & Self.rowIDMax
        }
    }

    package var rawValue: UInt64 {
        guard Self.firstHighShardOrdinal...Self.highShardEncodingOrdinalMax ~= shardOrdinal, afterRowID <= Self.highShardEncodingRowIDMax
        else {
            return UInt64(shardOrdinal) << 48 | afterRowID
        }
        let high = UInt64(Self.firstHighShardOrdinal - 1) - afterRowID >> 37
        return high << 48 | Self.highShardEncodingFlag | UInt64(shardOrdinal) << 37 | afterRowID & Self.rowIDLowBitsMask
    }
}
