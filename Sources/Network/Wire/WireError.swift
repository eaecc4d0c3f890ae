package import DecreePaxos

/// Why bytes are not a valid frame for this node. The frame is counted and dropped. On a stream, the connection is closed as well.
package enum WireError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The bytes do not begin like a frame, so they belong to another protocol.
    case notOurs
    case version(theirs: UInt8)
    /// The header has a flag that this version does not know, such as the one reserved for authentication.
    case flags(UInt8)
    case foreignCluster
    /// The sender is not in this node's cluster file, or is this node itself.
    case unknownSender(NodeID)
    /// This node's cluster file gives the sender's node id a different name.
    case misnamedSender(NodeID)
    /// The certificate on the connection belongs to a node other than the sender.
    case wrongCertificate(NodeID)
    /// The sender's release is too old: its feature level is below `FeatureLevel.floor`.
    case oldRelease(NodeID, FeatureLevel)
    /// The sender's hello has not reached this process yet, so its release and its shards are unknown. The hello will follow.
    case noHello(NodeID)
    /// The frame is addressed to another node. The sender's cluster file wrongly gives this node's address for that one.
    case misaddressed(to: NodeID)
    case tooLarge(byteCount: Int)
    case truncated
    case checksum
    /// The frame is complete, but its content is not a message of this version.
    case malformed(String)

    package var description: String {
        switch self {
        case .notOurs: "not a frame of this protocol"
        case .version(let theirs):
            "protocol version \(theirs), where this node speaks versions \(WireVersion.first), \(WireVersion.floor) and \(WireVersion.newest)"
        case .flags(let flags): "flags \(flags), which this version does not know"
        case .foreignCluster: "a frame of another cluster, or of a node whose cluster file has other shards or keys"
        case .unknownSender(let node): "sender \(node) is not another node of this cluster"
        case .misnamedSender(let node): "sender \(node) has another name in this node's cluster file"
        case .wrongCertificate(let node): "sender \(node) shows the certificate of somebody else"
        case .oldRelease(let node, let level): FeatureLevel.refusal(of: "sender \(node)", running: level.release)
        case .noHello(let node): "sender \(node) has not said hello since this node started"
        case .misaddressed(let node): "a frame for \(node)"
        case .tooLarge(let byteCount): "a frame of \(byteCount) bytes"
        case .truncated: "the bytes end too early"
        case .checksum: "the checksum does not match"
        case .malformed(let what): "malformed: \(what)"
        }
    }
}
