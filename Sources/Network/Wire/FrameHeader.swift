import DecreePaxos
import NIOCore

/// The versions of the protocol between nodes. `FrameCodec` writes to each peer in the highest one that both know.
package enum WireVersion {
    /// Every release speaks this version, and every connection begins with it.
    package static let first: UInt8 = 3
    /// The version of the unsupported releases 0.2.0 and 0.3.0. Its link messages are still read, to name the release in a refusal.
    static let retired: UInt8 = 4
    /// The newest wire version that the oldest supported release (`FeatureLevel.floor`) speaks.
    static let floor: UInt8 = 5
    /// The version that adds rounds, a query's vote, and quiescent groups without a lease.
    static let withRounds: UInt8 = 6
    package static let newest: UInt8 = withRounds
}

/// The header of every frame, the same in a datagram and on a stream. Numbers are little-endian. Magic and version never move:
///
///     version 3                                          from version 5 on
///     offset  size                                       offset  size
///          0     4  magic: "DCRE"                             0     4  magic
///          4     1  3                                         4     1  5 or 6
///          5     1  flags: 0; bit 0 is kept for               5     1  flags
///                   authentication
///          6     2  sender, by its place in the               6     2  sender's number
///                   cluster file
///          8     2  receiver                                  8     2  receiver's number
///         10     4  hash of the sender's name                10     4  length of the payload
///         14     4  length of the payload                    14     8  identity of the cluster; 0 before it is known
///         18     8  checksum of the cluster's name           22     8  checksum over bytes 0 to 21 and the payload
///                   and shards
///         26     8  checksum over bytes 0 to 25 and
///                   the payload
///         34        payload: sections                        30        payload
package struct FrameHeader: Hashable, Sendable {
    static let magic: UInt32 = 0x4552_4344

    /// The size of the larger header. With this many bytes, a header of any version can be read.
    package static let byteCountMax = 34

    let version: UInt8
    let sender: NodeID
    let receiver: NodeID
    /// The hash of the sender's name. Only version 3 has it.
    let senderNameHash: UInt32
    package let payloadByteCount: Int
    /// In version 3 a checksum of the cluster's name and shards, from version 5 on the cluster's identity.
    let cluster: UInt64
    let checksum: UInt64

    package static func byteCount(of version: UInt8) -> Int { version == WireVersion.first ? 34 : 30 }
    static func lengthOffset(of version: UInt8) -> Int { version == WireVersion.first ? 14 : 10 }
    static func checksumOffset(of version: UInt8) -> Int { byteCount(of: version) - 8 }

    package var byteCount: Int { Self.byteCount(of: version) }
    package var frameByteCount: Int { byteCount + payloadByteCount }

    /// Reads the header without consuming it.
    init(peeking buffer: ByteBuffer) throws(WireError) {
        var rest = buffer
        guard let magic = rest.readInteger(endianness: .little, as: UInt32.self) else { throw .truncated }
        guard magic == Self.magic else { throw .notOurs }
        guard let version = rest.readInteger(as: UInt8.self) else { throw .truncated }
        guard WireVersion.first...WireVersion.newest ~= version else { throw .version(theirs: version) }
        guard let (flags, sender, receiver) = rest.readMultipleIntegers(endianness: .little, as: (UInt8, UInt16, UInt16).self)
        else { throw .truncated }
        guard flags == 0 else { throw .flags(flags) }
        var name: UInt32 = 0
        if version == WireVersion.first {
            guard let read = rest.readInteger(endianness: .little, as: UInt32.self) else { throw .truncated }
            name = read
        }
        guard let (length, cluster, checksum) = rest.readMultipleIntegers(endianness: .little, as: (UInt32, UInt64, UInt64).self)
        else { throw .truncated }
        self.version = version
        self.sender = NodeID(rawValue: sender)
        self.receiver = NodeID(rawValue: receiver)
        senderNameHash = name
        payloadByteCount = Int(length)
        self.cluster = cluster
        self.checksum = checksum
    }
}
