import DecreePaxos
import NIOCore

/// The section kinds of messages for all quiescent groups of two nodes, from version 4 on. The section's shard is 0.
///
///     heartbeat   sent at, lease, optional answered probe, groups; only if the receiver holds read leases: their length, and their groups
///     reply       sent at, probe, groups
///
/// A time is a process u64 and an instant. A set of groups is a length u32, and bytes with one bit for each group. The kinds' numbers are
/// part of the wire format, so they must never be reused.
enum NodeMessageKind: UInt8 {
    case heartbeat = 80
    case reply = 81
}

extension NodeMessage {
    var kind: NodeMessageKind {
        switch self {
        case .heartbeat: .heartbeat
        case .reply: .reply
        }
    }

    func write(to bytes: inout ByteBuffer) {
        switch self {
        case .heartbeat(let message):
            message.sentAt.write(to: &bytes)
            message.lease.write(to: &bytes)
            message.echoedProbe.writeOptional(to: &bytes)
            bytes.writeByteString(message.groups.bytes)
            guard let grants = message.readGrants else { return }
            grants.lease.write(to: &bytes)
            bytes.writeByteString(grants.groups.bytes)
        case .reply(let message):
            message.sentAt.write(to: &bytes)
            message.probe.write(to: &bytes)
            bytes.writeByteString(message.groups.bytes)
        }
    }

    init(kind: NodeMessageKind, from reader: inout BodyReader) throws(WireError) {
        let sentAt = try ProcessTime(from: &reader)
        switch kind {
        case .heartbeat:
            let lease = try TimeSpan(leaseFrom: &reader)
            let probe = try ProcessTime?.readOptional(from: &reader)
            let groups = GroupBitSet(bytes: try reader.byteString())
            var grants: NodeReadGrants?
            if reader.remaining > 0 {
                grants = NodeReadGrants(lease: try TimeSpan(leaseFrom: &reader), groups: GroupBitSet(bytes: try reader.byteString()))
            }
            self = .heartbeat(NodeHeartbeat(sentAt: sentAt, lease: lease, groups: groups, echoedProbe: probe, readGrants: grants))
        case .reply:
            let probe = try ProcessTime(from: &reader)
            self = .reply(NodeHeartbeatReply(sentAt: sentAt, groups: GroupBitSet(bytes: try reader.byteString()), probe: probe))
        }
    }
}

extension ProcessTime: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        bytes.writeLittleEndian(process)
        instant.write(to: &bytes)
    }

    init(from reader: inout BodyReader) throws(WireError) { self.init(process: try reader.integer(), instant: try Instant(from: &reader)) }
}

extension HeartbeatGroupID: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        bytes.writeLittleEndian(process)
        bytes.writeLittleEndian(number)
    }

    init(from reader: inout BodyReader) throws(WireError) { self.init(process: try reader.integer(), number: try reader.integer()) }
}
