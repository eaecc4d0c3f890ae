import DecreePaxos
import NIOCore

// The encodings of the basic types in messages: slot u64 · ballot = round u64, node u16 · instant and duration u64 (nanoseconds) · optional
// = u8 (0 or 1), then the value if that is 1 · acknowledgement = ballot, slot.

extension Slot: WireCoded {
    func write(to bytes: inout ByteBuffer) { bytes.writeLittleEndian(rawValue) }
    init(from reader: inout BodyReader) throws(WireError) { self.init(try reader.number()) }
}

extension NodeID: WireCoded {
    func write(to bytes: inout ByteBuffer) { bytes.writeLittleEndian(rawValue) }
    init(from reader: inout BodyReader) throws(WireError) { self.init(rawValue: try reader.integer()) }
}

extension Ballot: WireCoded {
    static let byteCount = 10

    func write(to bytes: inout ByteBuffer) {
        bytes.writeLittleEndian(round)
        node.write(to: &bytes)
    }

    init(from reader: inout BodyReader) throws(WireError) {
        self.init(round: try reader.number(), node: try NodeID(from: &reader))
    }
}

/// Wire version 3 does not carry the feature level, so the reader assumes `floor`. That is safe: a sender with a lower level is refused.
extension FeatureLevel {
    func write(to bytes: inout ByteBuffer, version: UInt8) {
        if version > WireVersion.first { bytes.writeLittleEndian(rawValue) }
    }

    init(from reader: inout BodyReader) throws(WireError) {
        self = reader.version > WireVersion.first ? FeatureLevel(rawValue: try reader.integer()) : .floor
    }
}

extension Stamp: WireCoded {
    func write(to bytes: inout ByteBuffer) { bytes.writeLittleEndian(rawValue) }
    init(from reader: inout BodyReader) throws(WireError) { self.init(rawValue: try reader.number()) }
}

extension Instant: WireCoded {
    func write(to bytes: inout ByteBuffer) { bytes.writeLittleEndian(nanoseconds) }
    init(from reader: inout BodyReader) throws(WireError) { self.init(nanoseconds: Int64(try reader.number())) }
}

extension TimeSpan: WireCoded {
    func write(to bytes: inout ByteBuffer) { bytes.writeLittleEndian(nanoseconds) }
    init(from reader: inout BodyReader) throws(WireError) { self.init(nanoseconds: Int64(try reader.number())) }
}

extension TimeSpan {
    /// The longest lease that is accepted. The receiver multiplies a lease, which must not overflow.
    private static let leaseMax: TimeSpan = .milliseconds(3_600_000)

    init(leaseFrom reader: inout BodyReader) throws(WireError) {
        try self.init(from: &reader)
        guard self <= Self.leaseMax else { throw .malformed("a lease of \(nanoseconds) ns") }
    }
}

extension Acknowledgement: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        ballot.write(to: &bytes)
        upTo.write(to: &bytes)
    }

    init(from reader: inout BodyReader) throws(WireError) {
        self.init(ballot: try Ballot(from: &reader), upTo: try Slot(from: &reader))
    }
}

extension Optional where Wrapped: WireCoded {
    func writeOptional(to bytes: inout ByteBuffer) {
        bytes.writeFlag(self != nil)
        self?.write(to: &bytes)
    }

    static func readOptional(from reader: inout BodyReader) throws(WireError) -> Wrapped? {
        try reader.flag() ? try Wrapped(from: &reader) : nil
    }
}

extension [NodeID] {
    func write(to bytes: inout ByteBuffer) {
        bytes.writeLittleEndian(UInt32(count))
        for node in self { bytes.writeLittleEndian(node.rawValue) }
    }

    init(from reader: inout BodyReader) throws(WireError) {
        self = try reader.list(itemSize: 2) { (item, _) throws(WireError) in NodeID(rawValue: try item.integer()) }
    }
}
