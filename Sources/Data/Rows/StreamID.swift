/// The ID of a stream entry: milliseconds since 1970, and a sequence number within that millisecond.
package struct StreamID: Hashable, Comparable, Sendable {
    package let milliseconds: UInt64
    package let sequence: UInt64

    package static let zero = StreamID(0, 0)
    package static let last = StreamID(.max, .max)
    /// A sentinel for `XREAD … +`: read the stream's last entry, instead of the entries after an ID.
    package static let lastEntry = StreamID(.max, .max - 1)

    package init(_ milliseconds: UInt64, _ sequence: UInt64) {
        self.milliseconds = milliseconds
        self.sequence = sequence
    }

    package static func < (left: StreamID, right: StreamID) -> Bool {
        (left.milliseconds, left.sequence) < (right.milliseconds, right.sequence)
    }

    package var next: StreamID? {
        if sequence < .max { return StreamID(milliseconds, sequence + 1) }
        return milliseconds < .max ? StreamID(milliseconds + 1, 0) : nil
    }

    package var previous: StreamID? {
        if sequence > 0 { return StreamID(milliseconds, sequence - 1) }
        return milliseconds > 0 ? StreamID(milliseconds - 1, .max) : nil
    }

    package var text: [UInt8] { [UInt8]("\(milliseconds)-\(sequence)".utf8) }

    /// Sixteen bytes that sort as the IDs do.
    package var bytes: [UInt8] { [UInt8](ordered: milliseconds) + [UInt8](ordered: sequence) }

    package init(bytes: [UInt8], at offset: Int) { self.init(bytes.bigEndianNumber(at: offset), bytes.bigEndianNumber(at: offset + 8)) }
}
