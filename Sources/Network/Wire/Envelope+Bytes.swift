import DecreePaxos
import NIOCore

/// The section kinds of messages between replicas. These numbers are part of the wire format, so they must never be reused.
enum ReplicaMessageKind: UInt8 {
    case introduction = 1
    case preVote = 2
    case preVoteReply = 3
    case prepare = 4
    case promise = 5
    case rejection = 6
    case accept = 7
    case accepted = 8
    case heartbeat = 9
    case heartbeatReply = 10
    case fetch = 11
    case chosenEntries = 12
    case handover = 13
    /// `mark` and `readGrant` need feature level 4, and may be sent in frames of any wire version.
    case mark = 14
    case readGrant = 15

    /// Whether the envelope's clock is written after a message of this kind, from wire version 4 on.
    var hasClock: Bool { self == .heartbeat || self == .heartbeatReply || self == .promise }
}

/// The fields before every message between replicas: from incarnation u64, from boot u64, to incarnation u64, to boot u64, configuration
/// u64. The frame names the two nodes.
extension Envelope {
    func write(to bytes: inout ByteBuffer, version: UInt8) {
        bytes.writeMultipleIntegers(
            from.incarnation.rawValue, from.boot.rawValue, to.incarnation.rawValue, to.boot.rawValue, configuration, endianness: .little)
        message.write(to: &bytes, version: version)
        if version > WireVersion.first, message.kind.hasClock { bytes.writeLittleEndian(clock.rawValue) }
    }

    init(kind: ReplicaMessageKind, from sender: NodeID, to receiver: NodeID, reader: inout BodyReader) throws(WireError) {
        let from = ReplicaIdentity(
            node: sender, incarnation: Incarnation(rawValue: try reader.integer()), boot: Boot(rawValue: try reader.integer()))
        let to = ReplicaIdentity(
            node: receiver, incarnation: Incarnation(rawValue: try reader.integer()), boot: Boot(rawValue: try reader.integer()))
        self.init(from: from, to: to, configuration: try reader.number(), message: try Message(kind: kind, from: &reader))
        if reader.version > WireVersion.first, kind.hasClock { clock = Stamp(rawValue: try reader.integer()) }
    }
}

extension Message {
    var kind: ReplicaMessageKind {
        switch self {
        case .introduction: .introduction
        case .preVote: .preVote
        case .preVoteReply: .preVoteReply
        case .prepare: .prepare
        case .promise: .promise
        case .rejection: .rejection
        case .accept: .accept
        case .accepted: .accepted
        case .heartbeat: .heartbeat
        case .heartbeatReply: .heartbeatReply
        case .fetch: .fetch
        case .chosenEntries: .chosenEntries
        case .handover: .handover
        case .mark: .mark
        case .readGrant: .readGrant
        }
    }

    func write(to bytes: inout ByteBuffer, version: UInt8) {
        switch self {
        case .introduction(let body): body.write(to: &bytes, version: version)
        case .preVote(let body): body.write(to: &bytes)
        case .preVoteReply(let body): body.write(to: &bytes)
        case .prepare(let body): body.write(to: &bytes, version: version)
        case .promise(let body): body.write(to: &bytes)
        case .rejection(let body): body.write(to: &bytes)
        case .accept(let body): body.write(to: &bytes)
        case .accepted(let body): body.write(to: &bytes)
        case .heartbeat(let body): body.write(to: &bytes, version: version)
        case .heartbeatReply(let body): body.write(to: &bytes, version: version)
        case .fetch(let body): body.write(to: &bytes, version: version)
        case .chosenEntries(let body): body.write(to: &bytes, version: version)
        case .handover(let body): body.write(to: &bytes)
        case .mark(let body): body.write(to: &bytes)
        case .readGrant(let body): body.write(to: &bytes)
        }
    }

    init(kind: ReplicaMessageKind, from reader: inout BodyReader) throws(WireError) {
        switch kind {
        case .introduction: self = .introduction(try Introduction(from: &reader))
        case .preVote: self = .preVote(try PreVote(from: &reader))
        case .preVoteReply: self = .preVoteReply(try PreVoteReply(from: &reader))
        case .prepare: self = .prepare(try Prepare(from: &reader))
        case .promise: self = .promise(try Promise(from: &reader))
        case .rejection: self = .rejection(try Rejection(from: &reader))
        case .accept: self = .accept(try Accept(from: &reader))
        case .accepted: self = .accepted(try Accepted(from: &reader))
        case .heartbeat: self = .heartbeat(try Heartbeat(from: &reader))
        case .heartbeatReply: self = .heartbeatReply(try HeartbeatReply(from: &reader))
        case .fetch: self = .fetch(try Fetch(from: &reader))
        case .chosenEntries: self = .chosenEntries(try ChosenEntries(from: &reader))
        case .handover: self = .handover(try Handover(from: &reader))
        case .mark: self = .mark(try Mark(from: &reader))
        case .readGrant: self = .readGrant(try ReadGrant(from: &reader))
        }
    }
}

extension Message {
    /// The approximate size of the log entries in the message. It shows, without encoding, when the message is too large for a datagram.
    package var entryByteCount: Int {
        switch self {
        case .accept(let accept): accept.entries.reduce(0) { $0 + $1.byteCount }
        case .chosenEntries(let chosen): chosen.entries.reduce(0) { $0 + $1.byteCount }
        case .promise(let promise): promise.entries.reduce(0) { $0 + $1.entry.byteCount }
        case .introduction, .preVote, .preVoteReply, .prepare, .rejection, .accepted, .heartbeat, .heartbeatReply, .fetch, .handover, .mark,
            .readGrant:
            0
        }
    }
}
