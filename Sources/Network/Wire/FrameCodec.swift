import DecreeHashing
import DecreeInvariants
package import DecreePaxos
package import DecreeSharding
package import NIOCore

/// Encodes and decodes one node's frames. It accepts only frames that are addressed to this node, and come from a known node.
///
/// It writes to each peer in version 3 until the peer has announced a newer one, and again after each reconnect. It accepts messages only
/// from peers that have sent a hello to this process, since only the hello shows that the peer's release and shards are compatible.
/// Confined to its owner's thread.
package final class FrameCodec {
    package let node: NodeID
    /// A checksum of the cluster's name and shards.
    private let shardsChecksum: UInt64
    /// A hash of each node's name, indexed by node id. 0 for an unused id.
    private var nameHashes: [UInt32] = []
    private let supportedLevel: FeatureLevel
    private var peers: [Peer] = []
    /// The cluster's identity. It is fixed at the cluster's bootstrap, and stays the same for as long as the cluster exists. 0 while this
    /// node does not know it.
    package var clusterIdentity: UInt64 = 0
    /// A random number stored in the cluster's shard map, or 0. It tells clusters apart if either node does not know `clusterIdentity` yet.
    package var mapIdentity: UInt64 = 0
    /// The checksum of the first state (genesis) of this node's shard map replica, or 0. It tells clusters apart if `mapIdentity` is
    /// unknown too.
    package var mapGenesis: UInt64 = 0
    package var mapEpoch: UInt64 = 0

    private struct Peer {
        var version = WireVersion.first
        var hasSaidHello = false
        var mapEpoch: UInt64 = 0
        var mapIdentity: UInt64 = 0
        var mapGenesis: UInt64 = 0
        var clusterIdentity: UInt64 = 0
    }

    /// Pass a lower `supportedLevel` to simulate an older release.
    package init(cluster: ClusterDescription, node: NodeID, supportedLevel: FeatureLevel = .newest) {
        invariant(cluster.node(node) != nil, "a node's frames carry the name that the cluster file gives it")
        self.node = node
        self.supportedLevel = supportedLevel
        let lines = [cluster.name] + cluster.history.originalRanges.map { "\($0.name): \($0.text)" }
        shardsChecksum = Checksum.of(Array(lines.joined(separator: "\n").utf8))
        addNodes(of: cluster)
    }

    /// Registers the cluster's nodes. A node's number and name never change.
    package func addNodes(of cluster: ClusterDescription) { for node in cluster.nodes { add(node.id, named: node.name) } }

    package func add(_ node: NodeID, named name: String) {
        nameHashes += repeatElement(0, count: max(0, Int(node.rawValue) + 1 - nameHashes.count))
        peers += repeatElement(Peer(), count: nameHashes.count - peers.count)
        nameHashes[Int(node.rawValue)] = Self.hash(ofName: name)
    }

    package static func hash(ofName name: String) -> UInt32 { UInt32(truncatingIfNeeded: Checksum.of(Array(name.utf8))) }

    // MARK: Versions

    private var newestVersion: UInt8 { supportedLevel > .floor ? WireVersion.newest : WireVersion.floor }

    /// This node's hello, which each probe carries.
    package var hello: Hello {
        Hello(
            newestVersion: newestVersion, supportedLevel: supportedLevel, cluster: clusterIdentity, shards: shardsChecksum,
            name: nameHashes[Int(node.rawValue)], mapEpoch: mapEpoch, mapIdentity: mapIdentity, mapGenesis: mapGenesis)
    }

    /// Records the hello of a peer's probe. Throws, and records nothing, if the sender is of another cluster or too old a release.
    package func recordHello(_ hello: Hello, from peer: NodeID) throws(WireError) {
        try validateHello(hello, from: peer)
        peers[Int(peer.rawValue)] = Peer(
            version: min(newestVersion, max(WireVersion.floor, hello.newestVersion)), hasSaidHello: true, mapEpoch: hello.mapEpoch,
            mapIdentity: hello.mapIdentity, mapGenesis: hello.mapGenesis, clusterIdentity: hello.cluster)
    }

    /// Throws if the frame has a hello that `recordHello` would refuse. Call this before attributing the frame to a peer: a version 3
    /// header does not distinguish two clusters with the same name and shards.
    package func checkSender(of frame: Frame) throws(WireError) {
        if let hello = try frame.peekHello() { try validateHello(hello, from: frame.sender) }
    }

    private func validateHello(_ hello: Hello, from peer: NodeID) throws(WireError) {
        guard hello.shards == shardsChecksum, mayBeOwnCluster(hello.cluster), !hasForeignMap(hello) else { throw .foreignCluster }
        guard hello.name == nameHashes[Int(peer.rawValue)] else { throw .misnamedSender(peer) }
        guard hello.supportedLevel >= .floor else { throw .oldRelease(peer, hello.supportedLevel) }
    }

    /// Resets the peer's wire version to 3 until its next hello, since it may now run another release. Its frames are still accepted.
    package func reconnects(to peer: NodeID) { peers[Int(peer.rawValue)].version = WireVersion.first }

    /// Whether the wire version has been negotiated. If so, `version(for:)` is the newest that both nodes speak, not the initial one.
    package func hasNegotiatedVersion(of peer: NodeID) -> Bool { version(for: peer) > WireVersion.first }

    package func version(for peer: NodeID) -> UInt8 { peers[Int(peer.rawValue)].version }

    /// Whether this process has accepted a hello from the peer.
    package func hasHello(from peer: NodeID) -> Bool { peers[Int(peer.rawValue)].hasSaidHello }

    package func mapEpoch(of peer: NodeID) -> UInt64 { peers[Int(peer.rawValue)].mapEpoch }

    /// The map identity in the peer's last hello. Nil before its first.
    package func mapIdentity(of peer: NodeID) -> UInt64? { hasHello(from: peer) ? peers[Int(peer.rawValue)].mapIdentity : nil }

    /// Whether `identity` may be this cluster's: the two are equal, or either is 0. A node has 0 until it learns of the bootstrap.
    private func mayBeOwnCluster(_ identity: UInt64) -> Bool { identity == 0 || clusterIdentity == 0 || identity == clusterIdentity }

    /// Whether the hello shows that the peer has another cluster's shard map. Always false if both cluster identities are known, since
    /// those are stronger evidence.
    private func hasForeignMap(_ hello: Hello) -> Bool {
        guard hello.cluster == 0 || clusterIdentity == 0 else { return false }
        if hello.mapIdentity != 0, mapIdentity != 0 { return hello.mapIdentity != mapIdentity }
        return hello.mapGenesis != 0 && mapGenesis != 0 && hello.mapGenesis != mapGenesis
    }

    /// Whether the peer's cluster can't be checked yet: only the shard map's identity could tell, and this node has not read its own.
    package func mayBeOfOtherCluster(_ peer: NodeID) -> Bool {
        let known = peers[Int(peer.rawValue)]
        if mapGenesis != 0, known.mapGenesis == mapGenesis { return false }
        return mapIdentity == 0 && known.mapIdentity != 0 && (known.clusterIdentity == 0 || clusterIdentity == 0)
    }

    // MARK: Writing

    /// A frame that is being written: where it begins, and the version that its sections have to be written in.
    package struct OpenFrame: Hashable, Sendable {
        package let start: Int
        package let version: UInt8
    }

    /// Begins a frame, and reserves space for its header. Its sections follow, and then `closeFrame`.
    package func openFrame(to receiver: NodeID, in buffer: inout ByteBuffer) -> OpenFrame {
        let frame = OpenFrame(start: buffer.writerIndex, version: version(for: receiver))
        buffer.writeMultipleIntegers(
            FrameHeader.magic, frame.version, 0 as UInt8, node.rawValue, receiver.rawValue, endianness: .little)
        if frame.version == WireVersion.first {
            buffer.writeMultipleIntegers(nameHashes[Int(node.rawValue)], 0 as UInt32, shardsChecksum, 0 as UInt64, endianness: .little)
        } else {
            buffer.writeMultipleIntegers(0 as UInt32, clusterIdentity, 0 as UInt64, endianness: .little)
        }
        return frame
    }

    package func closeFrame(_ frame: OpenFrame, in buffer: inout ByteBuffer) {
        let start = frame.start
        let end = buffer.writerIndex
        let length = UInt32(end - start - FrameHeader.byteCount(of: frame.version))
        buffer.setInteger(length, at: start + FrameHeader.lengthOffset(of: frame.version), endianness: .little)
        let checksum = Self.checksum(of: buffer, frameAt: start, byteCount: end - start, version: frame.version)
        buffer.setInteger(checksum, at: start + FrameHeader.checksumOffset(of: frame.version), endianness: .little)
    }

    // MARK: Reading

    /// Reads the header that the buffer begins with, which must be complete. Refuses a frame that is not for this node. On a stream, this
    /// happens before any memory is reserved for the payload.
    package func header(of buffer: ByteBuffer, frameByteCountMax: Int) throws(WireError) -> FrameHeader {
        let header = try FrameHeader(peeking: buffer)
        let isFirst = header.version == WireVersion.first
        guard isFirst ? header.cluster == shardsChecksum : mayBeOwnCluster(header.cluster) else { throw .foreignCluster }
        let place = Int(header.sender.rawValue)
        guard place > 0, place < nameHashes.count, header.sender != node else { throw .unknownSender(header.sender) }
        guard !isFirst || header.senderNameHash == nameHashes[place] else { throw .misnamedSender(header.sender) }
        guard header.receiver == node else { throw .misaddressed(to: header.receiver) }
        guard header.frameByteCount <= frameByteCountMax else { throw .tooLarge(byteCount: header.frameByteCount) }
        return header
    }

    /// Takes one frame from the buffer. On an error, the buffer stays as it was.
    package func readFrame(from buffer: inout ByteBuffer, header: FrameHeader) throws(WireError) -> Frame {
        guard buffer.readableBytes >= header.frameByteCount else { throw .truncated }
        let checksum = Self.checksum(
            of: buffer, frameAt: buffer.readerIndex, byteCount: header.frameByteCount, version: header.version)
        guard checksum == header.checksum else { throw .checksum }
        buffer.moveReaderIndex(forwardBy: header.byteCount)
        guard let sections = buffer.readSlice(length: header.payloadByteCount) else { throw .truncated }
        return Frame(header, sections: sections)
    }

    /// Returns the hello in the buffer's first frame, if an unknown node with the same cluster name and shards sent it to this node. Such a
    /// frame can't be read in the normal way, since `header` refuses it.
    package func helloOfUnknownSender(in buffer: ByteBuffer) -> Hello? {
        var buffer = buffer
        guard let header = try? FrameHeader(peeking: buffer), header.receiver == node,
            Int(header.sender.rawValue) >= nameHashes.count, let frame = try? readFrame(from: &buffer, header: header),
            let hello = try? frame.peekHello(), hello.shards == shardsChecksum
        else { return nil }
        return hello
    }

    /// Throws unless the frame's replica and client messages may be accepted, which requires the sender's hello. Link messages are exempt.
    package func checkHello(before frame: Frame) throws(WireError) {
        guard hasHello(from: frame.sender) else { throw .noHello(frame.sender) }
        guard frame.version != WireVersion.retired else { throw .version(theirs: frame.version) }
    }

    /// Decodes a datagram, which holds exactly one frame.
    package func frame(datagram: ByteBuffer) throws(WireError) -> Frame {
        var buffer = datagram
        let header = try header(of: buffer, frameByteCountMax: .max)
        let frame = try readFrame(from: &buffer, header: header)
        guard buffer.readableBytes == 0 else { throw .malformed("bytes after the frame") }
        return frame
    }

    /// A checksum over the payload, and over the header without its own checksum.
    private static func checksum(of buffer: ByteBuffer, frameAt start: Int, byteCount: Int, version: UInt8) -> UInt64 {
        let offset = start - buffer.readerIndex
        let headerEnd = offset + FrameHeader.byteCount(of: version)
        return buffer.withUnsafeReadableBytes { bytes in
            let header = UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + FrameHeader.checksumOffset(of: version)])
            let payload = UnsafeRawBufferPointer(rebasing: bytes[headerEnd..<offset + byteCount])
            return Checksum.of(payload, seed: Checksum.of(header))
        }
    }
}
