import DecreePaxos
import NIOCore

// The wire encodings of the messages for the bootstrap, for elections, and for the end of a lease.

extension Introduction {
    func write(to bytes: inout ByteBuffer, version: UInt8) {
        bytes.writeInteger(stage.rawValue)
        bytes.writeFlag(wantsAnswer)
        origin.slot.write(to: &bytes)
        bytes.writeLittleEndian(origin.hash)
        members.writeMembers(to: &bytes)
        supportedLevel.write(to: &bytes, version: version)
        guard version > WireVersion.first else { return }
        let rememberedVotes = rememberedVotes ?? .nothing
        rememberedVotes.promised.write(to: &bytes)
        rememberedVotes.acknowledgement.write(to: &bytes)
    }

    init(from reader: inout BodyReader) throws(WireError) {
        guard let stage = Stage(rawValue: try reader.integer()) else { throw .malformed("stage") }
        let wantsAnswer = try reader.flag()
        let origin = BootstrapOrigin(slot: try Slot(from: &reader), hash: try reader.integer())
        let members = try [Configuration.Member].readMembers(from: &reader)
        let supportedLevel = try FeatureLevel(from: &reader)
        let rememberedVotes =
            reader.version > WireVersion.first
            ? RememberedVotes(promised: try Ballot(from: &reader), acknowledgement: try Acknowledgement(from: &reader)) : nil
        self.init(
            stage: stage, members: members, origin: origin, supportedLevel: supportedLevel, rememberedVotes: rememberedVotes,
            wantsAnswer: wantsAnswer)
    }
}

extension PreVote: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        ballot.write(to: &bytes)
        chosenUpTo.write(to: &bytes)
    }

    init(from reader: inout BodyReader) throws(WireError) {
        self.init(ballot: try Ballot(from: &reader), chosenUpTo: try Slot(from: &reader))
    }
}

extension PreVoteReply: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        ballot.write(to: &bytes)
        bytes.writeFlag(isGranted)
        promised.write(to: &bytes)
    }

    init(from reader: inout BodyReader) throws(WireError) {
        self.init(ballot: try Ballot(from: &reader), isGranted: try reader.flag(), promised: try Ballot(from: &reader))
    }
}

extension Prepare {
    func write(to bytes: inout ByteBuffer, version: UInt8) {
        ballot.write(to: &bytes)
        from.write(to: &bytes)
        releasedBallot.writeOptional(to: &bytes)
        guard version > WireVersion.first else { return }
        bytes.writeFlag(received != nil)
        if let received { bytes.writeLittleEndian(received) }
    }

    init(from reader: inout BodyReader) throws(WireError) {
        let ballot = try Ballot(from: &reader)
        let from = try Slot(from: &reader)
        let releasedBallot = try Ballot?.readOptional(from: &reader)
        let hasReceived = reader.version > WireVersion.first ? try reader.flag() : false
        self.init(ballot: ballot, from: from, releasedBallot: releasedBallot, received: hasReceived ? try reader.integer() : nil)
    }
}

extension Promise: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        ballot.write(to: &bytes)
        chosenUpTo.write(to: &bytes)
        bytes.writeLittleEndian(part)
        bytes.writeLittleEndian(parts)
        entries.writeSlotted(to: &bytes)
    }

    init(from reader: inout BodyReader) throws(WireError) {
        let ballot = try Ballot(from: &reader)
        let chosenUpTo = try Slot(from: &reader)
        let part = try reader.integer(as: UInt16.self)
        let parts = try reader.integer(as: UInt16.self)
        guard part < parts else { throw .malformed("part of a promise") }
        self.init(ballot: ballot, chosenUpTo: chosenUpTo, part: part, parts: parts, entries: try .readSlotted(from: &reader))
    }
}

extension Rejection: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        ballot.write(to: &bytes)
        promised.write(to: &bytes)
    }

    init(from reader: inout BodyReader) throws(WireError) {
        self.init(ballot: try Ballot(from: &reader), promised: try Ballot(from: &reader))
    }
}

/// `leaseHolders`, the followers with read leases, is written in every wire version, since safety depends on it. It is empty below feature
/// level 4.
extension Handover: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        ballot.write(to: &bytes)
        if !leaseHolders.isEmpty { leaseHolders.write(to: &bytes) }
    }

    init(from reader: inout BodyReader) throws(WireError) {
        let ballot = try Ballot(from: &reader)
        let hasReadLeaseHolders = reader.remaining > 0
        self.init(ballot: ballot, leaseHolders: hasReadLeaseHolders ? try [NodeID](from: &reader) : [])
        guard leaseHolders.isEmpty != hasReadLeaseHolders else { throw .malformed("an empty list of holders") }
    }
}
