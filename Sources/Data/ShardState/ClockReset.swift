package import DecreeRows

/// The total by which clock resets have set a shard's time back (docs/internals/expiry.md, "Clock resets").
///
/// Heartbeats and entries carry the group's time, which a reset does not change. Keys expire by the shard's time, which is the group's time
/// minus this offset. So an entry that was proposed before a reset can't restore the old time.
package struct ClockOffset: Hashable, Sendable {
    package static let zero = ClockOffset(milliseconds: 0)

    package let milliseconds: UInt64

    package init(milliseconds: UInt64) { self.milliseconds = milliseconds }

    package func shardTime(of groupTime: UInt64) -> UInt64 { groupTime - min(milliseconds, groupTime) }
    package func groupTime(of shardTime: UInt64) -> UInt64 { shardTime + min(milliseconds, .max - shardTime) }
}

/// The byte form: the milliseconds u64.
extension ClockOffset: ByteForm {
    package var byteCount: Int { 8 }

    package func write(to writer: inout ByteWriter) { writer.write(milliseconds) }

    package init(from reader: inout ByteReader) throws(CodingError) { milliseconds = try reader.read() }
}

/// The rules for setting a shard's time back to the wall clocks.
package enum ClockReset {
    /// A shard is reported if its time is ahead of the wall clocks by more than this.
    package static let toleratedLeadMilliseconds: Int64 = 5000
    /// A reset does nothing unless the shard's time is this far ahead, since it must visit all keys. This is part of the log's format.
    private static let leadMillisecondsMin: UInt64 = 1000

    /// Returns how far the command sets the time back, or nil if it is not a clock reset.
    static func setbackMilliseconds(of command: SessionCommand, after offset: ClockOffset) -> UInt64? {
        guard case .resetClock(let wallTime) = command.mutation else { return nil }
        let lead = max(offset.shardTime(of: command.time), wallTime) - wallTime
        return lead < leadMillisecondsMin ? 0 : lead
    }
}
