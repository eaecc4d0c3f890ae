package import DecreeRows

/// How far clock resets have set a shard's time back, in all (docs/internals/expiry.md, "Clock resets").
///
/// Heartbeats and entries carry the group's time, which a reset leaves alone. Keys expire by the shard's time, which is earlier by this offset.
/// So an entry that was proposed before a reset can't bring the former time back.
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
    /// A shard whose time is further ahead of the wall clocks is reported.
    package static let toleratedMilliseconds: Int64 = 5000
    /// A smaller lead is not worth a pass over all keys. This number is part of the log's format.
    private static let millisecondsMin: UInt64 = 1000

    /// By how much the command sets the time back. Nil unless it is a reset.
    static func milliseconds(of command: SessionCommand, after offset: ClockOffset) -> UInt64? {
        guard case .resetClock(let wallTime) = command.mutation else { return nil }
        let lead: UInt64 = max(offset.shardTime(of: command.time), wallTime) - wallTime
        return lead < millisecondsMin ? 0 : lead
    }
}
