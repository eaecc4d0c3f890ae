import DecreeRows

/// Counts the recent long commands: those that used up their work limit when their entry was applied (docs/internals/long-commands.md).
/// Hundreds can enter the log together. If each got its full limit, the commands behind them would wait for seconds.
///
/// This is replicated state, and its constants are part of the log's format.
struct LongCommandRateLimiter: Sendable {
    private static let windowMilliseconds: UInt64 = 250
    /// How many long commands in one time window get their full work limit. Further ones get a reduced limit.
    private static let fullLimitCommandsMax: UInt8 = 3
    /// The base of the reduced limit. That limit grows with the command's size, so work that is proportional to the arguments still fits.
    private static let baseByteAllowance: Int = 128
    private static let byteCountOfFullLimit: Int = 12_000

    /// The stamp of the window's first long command.
    private let windowStart: UInt64
    private var longCommandCount: UInt8 = 0

    init(windowStart: UInt64) { self.windowStart = windowStart }

    /// Whether the time window is over. A stamp before its start ends it too, since a new leader's clock may be behind the old leader's.
    func hasEnded(at stamp: UInt64) -> Bool { stamp &- windowStart >= Self.windowMilliseconds }

    mutating func recordLongCommand() { longCommandCount = min(longCommandCount + 1, Self.fullLimitCommandsMax) }

    func workLimit(of command: SessionCommand, usual: Int) -> Int {
        guard longCommandCount == Self.fullLimitCommandsMax else { return usual }
        return min(usual, 1 + usual * (Self.baseByteAllowance + command.byteCount) / Self.byteCountOfFullLimit)
    }
}

/// The byte form: the window's start u64, and the count u8.
extension LongCommandRateLimiter: ByteForm {
    var byteCount: Int { 9 }

    func write(to writer: inout ByteWriter) {
        writer.write(windowStart)
        writer.write(longCommandCount)
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        windowStart = try reader.read()
        longCommandCount = min(try reader.read(), Self.fullLimitCommandsMax)
    }
}
