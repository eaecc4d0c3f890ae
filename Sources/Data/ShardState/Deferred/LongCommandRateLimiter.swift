import DecreeRows

/// Counts the commands that recently used up their work limit at their own slots (docs/internals/long-commands.md). Hundreds of them can
/// enter the log before the first is applied. If each got its full limit, the commands behind them would wait for seconds.
///
/// It is replicated state, and its numbers are part of the log's format.
struct LongCommandRateLimiter: Sendable {
    private static let windowMilliseconds: UInt64 = 250
    /// After this many long commands in one window, further ones get a lower limit.
    private static let fullAttemptsMax: UInt8 = 3
    /// The lower limit grows with the command's size, so that a command whose work is proportional to its arguments still counts as short.
    private static let baseByteAllowance: Int = 128
    private static let byteCountOfFullLimit: Int = 12_000

    /// The stamp of the window's first long command.
    private let windowStart: UInt64
    private var count: UInt8 = 0

    init(windowStart: UInt64) { self.windowStart = windowStart }

    /// Whether the window is over. An earlier stamp ends it too, since a new leader's stamps may be earlier than the previous ones.
    func hasEnded(at stamp: UInt64) -> Bool { stamp &- windowStart >= Self.windowMilliseconds }

    mutating func add() { count = min(count + 1, Self.fullAttemptsMax) }

    func workLimit(of command: SessionCommand, usual: Int) -> Int {
        guard count == Self.fullAttemptsMax else { return usual }
        return min(usual, 1 + usual * (Self.baseByteAllowance + command.byteCount) / Self.byteCountOfFullLimit)
    }
}

/// The byte form: the window's start u64, and the count u8.
extension LongCommandRateLimiter: ByteForm {
    var byteCount: Int { 9 }

    func write(to writer: inout ByteWriter) {
        writer.write(windowStart)
        writer.write(count)
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        windowStart = try reader.read()
        count = min(try reader.read(), Self.fullAttemptsMax)
    }
}
