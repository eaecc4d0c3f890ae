package import DecreePaxos
import DecreeWire

/// What a node's transport has done since it started.
package struct TransportCounters: Hashable, Sendable {
    package var datagramsSent: UInt64 = 0
    package var datagramsReceived: UInt64 = 0
    package var datagramBytesSent: UInt64 = 0
    package var datagramBytesReceived: UInt64 = 0
    /// The next four count the frames and bytes on TCP streams.
    package var framesSent: UInt64 = 0
    package var framesReceived: UInt64 = 0
    package var streamBytesSent: UInt64 = 0
    package var streamBytesReceived: UInt64 = 0
    /// How many received datagrams, frames and connections were refused, by reason.
    package var dropped: [DropReason: UInt64] = [:]
    /// Messages dropped because a peer's queue was full, or the peer could not be reached. A datagram counts as one message.
    package var queueDropped: UInt64 = 0
    /// The number of messages dropped for exceeding `TransportLimits.messageByteCountMax`.
    package var oversizeDropped: UInt64 = 0
    /// Connections that were made again after one was lost.
    package var reconnects: UInt64 = 0
    /// The number of failed sends and socket errors.
    package var sendErrors: UInt64 = 0

    package init() {}
}

/// Why a received datagram, frame or connection was refused.
package enum DropReason: String, Hashable, Sendable, CaseIterable {
    case notOurs, version, flags, foreignCluster, unknownSender, misnamedSender, noHello, misaddressed, tooLarge, truncated, checksum,
        malformed, oldRelease
    case tooManyConnections, silentConnection
    /// The data is not encrypted, although encryption is required.
    case plain
    /// The certificate is from another authority or for another node, or has expired.
    case certificate
    /// Encrypted datagrams that have an unknown key, were altered, or were received before.
    case unknownKey, forged, replayed

    init(_ error: WireError) {
        switch error {
        case .notOurs: self = .notOurs
        case .version: self = .version
        case .flags: self = .flags
        case .foreignCluster: self = .foreignCluster
        case .unknownSender: self = .unknownSender
        case .misnamedSender: self = .misnamedSender
        case .wrongCertificate: self = .misnamedSender
        case .oldRelease: self = .oldRelease
        case .noHello: self = .noHello
        case .misaddressed: self = .misaddressed
        case .tooLarge: self = .tooLarge
        case .truncated: self = .truncated
        case .checksum: self = .checksum
        case .malformed: self = .malformed
        }
    }
}

/// The link to one peer, as this node sees it.
package struct PeerStatus: Hashable, Sendable {
    package enum Path: String, Hashable, Sendable {
        /// Datagrams get through in both directions. Large messages go by TCP.
        case udp
        /// All messages go by TCP.
        case tcp
        /// The peer answers neither by UDP nor by TCP, or its release is too old.
        case down
    }

    package let node: NodeID
    package let path: Path
    package let isConnected: Bool
    package let messagesSentByDatagram: UInt64
    package let messagesReceivedByDatagram: UInt64
    package let messagesSentByStream: UInt64
    package let messagesReceivedByStream: UInt64
    package let queueByteCount: Int
    /// The wire version in which this node writes to the peer.
    package let version: UInt8
    /// Whether the cluster file allows UDP.
    package let usesDatagrams: Bool
    /// The protocols and directions that have worked recently, whichever `path` is in use.
    package let workingDirections: Set<LinkHealth.Direction>
}
