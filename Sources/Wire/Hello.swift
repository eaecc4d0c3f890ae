import NIOCore
package import Paxos

/// What a node says of itself in each probe, after the probe's number. A node of release 0.1.0 sends zeros there, and skips whatever it
/// receives there. Later versions may add fields after these.
///
///     newest version u8 (never 0), supported feature level u16, identity of the cluster u64 (0: not known yet),
///     checksum of the cluster's name and shards u64, hash of the sender's name u32
package struct Hello: Hashable, Sendable {
    package static let byteCount = 23

    package let newestVersion: UInt8
    package let supportedLevel: FeatureLevel
    package let cluster: UInt64
    /// A checksum of the cluster's name and shards. Nodes that assign a key to different shards must not talk to each other, since each
    /// would answer from its own.
    package let shards: UInt64
    package let name: UInt32

    package init(newestVersion: UInt8, supportedLevel: FeatureLevel, cluster: UInt64, shards: UInt64, name: UInt32) {
        self.newestVersion = newestVersion
        self.supportedLevel = supportedLevel
        self.cluster = cluster
        self.shards = shards
        self.name = name
    }

    func write(to bytes: inout ByteBuffer) {
        bytes.writeMultipleIntegers(newestVersion, supportedLevel.rawValue, cluster, shards, name, endianness: .little)
    }

    /// Nil if the sender knows of no other version.
    static func read(from reader: inout BodyReader) throws(WireError) -> Hello? {
        guard reader.remaining >= byteCount else { return nil }
        let version: UInt8 = try reader.integer()
        guard version > 0 else { return nil }
        return Hello(
            newestVersion: version, supportedLevel: FeatureLevel(rawValue: try reader.integer()), cluster: try reader.integer(),
            shards: try reader.integer(), name: try reader.integer())
    }
}
