package import DecreePaxos
import NIOCore

/// A node's description of itself, sent in each probe after the probe's number. Later versions may add fields after these.
///
///     newest version u8 (never 0), supported feature level u16, identity of the cluster u64 (0: not known yet),
///     checksum of the cluster's name and shards u64, hash of the sender's name u32, epoch of the sender's map u64,
///     identity of the map u64, genesis of the map's group u64 (zeros at the end are left out)
package struct Hello: Hashable, Sendable {
    private static let byteCountMin: Int = 23

    package let newestVersion: UInt8
    package let supportedLevel: FeatureLevel
    package let cluster: UInt64
    /// A checksum of the cluster's name and shards. Nodes that would assign a key to different shards must not talk to each other, since
    /// they would give different answers for that key.
    package let shards: UInt64
    package let name: UInt32
    /// The epoch of the sender's map, or 0 if it has no map.
    package private(set) var mapEpoch: UInt64
    /// See `FrameCodec.mapIdentity`. 0 if the sender has not read it yet, or is older than release 0.8.0.
    package private(set) var mapIdentity: UInt64
    /// See `FrameCodec.mapGenesis`. 0 if the sender has no replica of the shard map, or is older than release 0.8.0.
    package private(set) var mapGenesis: UInt64

    package init(
        newestVersion: UInt8, supportedLevel: FeatureLevel, cluster: UInt64, shards: UInt64, name: UInt32, mapEpoch: UInt64 = 0,
        mapIdentity: UInt64 = 0, mapGenesis: UInt64 = 0
    ) {
        self.newestVersion = newestVersion
        self.supportedLevel = supportedLevel
        self.cluster = cluster
        self.shards = shards
        self.name = name
        self.mapEpoch = mapEpoch
        self.mapIdentity = mapIdentity
        self.mapGenesis = mapGenesis
    }

    package var byteCount: Int { Self.byteCountMin + 8 * mapFields.count }

    private var mapFields: [UInt64] { [mapEpoch, mapIdentity, mapGenesis].reversed().drop { $0 == 0 }.reversed() }

    func write(to bytes: inout ByteBuffer) {
        bytes.writeMultipleIntegers(newestVersion, supportedLevel.rawValue, cluster, shards, name, endianness: .little)
        for field in mapFields { bytes.writeLittleEndian(field) }
    }

    /// Decodes a hello. Returns nil if there is none, as in a probe of release 0.1.0.
    static func read(from reader: inout BodyReader) throws(WireError) -> Hello? {
        guard reader.remaining >= byteCountMin else { return nil }
        let version: UInt8 = try reader.integer()
        guard version > 0 else { return nil }
        var hello = Hello(
            newestVersion: version, supportedLevel: FeatureLevel(rawValue: try reader.integer()), cluster: try reader.integer(),
            shards: try reader.integer(), name: try reader.integer())
        if reader.remaining >= 8 { hello.mapEpoch = try reader.integer() }
        if reader.remaining >= 8 { hello.mapIdentity = try reader.integer() }
        if reader.remaining >= 8 { hello.mapGenesis = try reader.integer() }
        return hello
    }
}
