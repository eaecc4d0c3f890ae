import DecreePaxos
import NIOCore

/// The section kinds of messages for many groups of two nodes. The section's shard is 0.
///
///     heartbeat      sent at, lease, optional answered probe, groups; from version 6 on, optionally the groups without a lease and their
///                    optional answered probe; only if the receiver holds read leases: their length, and their groups
///     reply          sent at, probe, groups
///     roundRequest   sent at, number u64, count u32, and that many shards u32
///     roundReply     sent at, number u64, count u32, and that many shards u32, each with an optional vote: ballot, incarnation u64
///
/// A time is a process u64 and an instant. A set of groups is a length u32, and bytes with one bit for each group. The kinds' numbers are
/// part of the wire format, so they must never be reused.
enum NodeMessageKind: UInt8 {
    case heartbeat = 80
    case reply = 81
    case roundRequest = 82
    case roundReply = 83
}

extension NodeMessage {
    var kind: NodeMessageKind {
        switch self {
        case .heartbeat: .heartbeat
        case .reply: .reply
        case .round(.request): .roundRequest
        case .round(.reply): .roundReply
        }
    }

    func write(to bytes: inout ByteBuffer, version: UInt8) {
        switch self {
        case .heartbeat(let message):
            message.sentAt.write(to: &bytes)
            message.lease.write(to: &bytes)
            message.echoedProbe.writeOptional(to: &bytes)
            bytes.writeByteString(message.groups.bytes)
            if version >= WireVersion.withRounds { message.withoutLease.writeOptional(to: &bytes) }
            guard let grants = message.readGrants else { return }
            grants.lease.write(to: &bytes)
            bytes.writeByteString(grants.groups.bytes)
        case .reply(let message):
            message.sentAt.write(to: &bytes)
            message.probe.write(to: &bytes)
            bytes.writeByteString(message.groups.bytes)
        case .round(.request(let round, let shards)):
            round.write(to: &bytes)
            bytes.writeLittleEndian(UInt32(shards.count))
            for shard in shards { bytes.writeLittleEndian(shard.rawValue) }
        case .round(.reply(let round, let votes)):
            round.write(to: &bytes)
            bytes.writeLittleEndian(UInt32(votes.count))
            for reply in votes {
                bytes.writeLittleEndian(reply.shard.rawValue)
                reply.vote.writeOptional(to: &bytes)
            }
        }
    }

    init(kind: NodeMessageKind, from reader: inout BodyReader) throws(WireError) {
        let sentAt = try ProcessTime(from: &reader)
        switch kind {
        case .heartbeat:
            let lease = try TimeSpan(leaseFrom: &reader)
            let probe = try ProcessTime?.readOptional(from: &reader)
            let groups = GroupBitSet(bytes: try reader.byteString())
            let withoutLease = reader.version >= WireVersion.withRounds ? try GroupsWithoutLease?.readOptional(from: &reader) : nil
            var grants: NodeReadGrants?
            if reader.remaining > 0 {
                grants = NodeReadGrants(lease: try TimeSpan(leaseFrom: &reader), groups: GroupBitSet(bytes: try reader.byteString()))
            }
            self = .heartbeat(
                NodeHeartbeat(
                    sentAt: sentAt, lease: lease, groups: groups, echoedProbe: probe, readGrants: grants, withoutLease: withoutLease))
        case .reply:
            let probe = try ProcessTime(from: &reader)
            self = .reply(NodeHeartbeatReply(sentAt: sentAt, groups: GroupBitSet(bytes: try reader.byteString()), probe: probe))
        case .roundRequest:
            let round = RoundID(number: try reader.number(), sentAt: sentAt)
            let shards = try reader.list(itemSize: 4) { (item, _) throws(WireError) in ShardID(rawValue: try item.integer()) }
            self = .round(.request(round, shards: shards))
        case .roundReply:
            let round = RoundID(number: try reader.number(), sentAt: sentAt)
            let votes = try reader.list(itemSize: 5) { (item, _) throws(WireError) in
                ShardVote(shard: ShardID(rawValue: try item.integer()), vote: try ReadVote?.readOptional(from: &item))
            }
            self = .round(.reply(round, votes: votes))
        }
    }
}

extension RoundID {
    fileprivate func write(to bytes: inout ByteBuffer) {
        sentAt.write(to: &bytes)
        bytes.writeLittleEndian(number)
    }
}

extension ReadVote: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        ballot.write(to: &bytes)
        bytes.writeLittleEndian(incarnation.rawValue)
    }

    init(from reader: inout BodyReader) throws(WireError) {
        self.init(ballot: try Ballot(from: &reader), incarnation: Incarnation(rawValue: try reader.integer()))
    }
}

extension GroupsWithoutLease: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        bytes.writeByteString(groups.bytes)
        echoedProbe.writeOptional(to: &bytes)
    }

    init(from reader: inout BodyReader) throws(WireError) {
        self.init(groups: GroupBitSet(bytes: try reader.byteString()), echoedProbe: try ProcessTime?.readOptional(from: &reader))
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
