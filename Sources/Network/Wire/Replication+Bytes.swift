import DecreeInvariants
import DecreePaxos
import NIOCore

// The wire encodings of Paxos phase 2, heartbeats and catch-up.

extension Accept: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        invariant(entries.allSatisfy { $0.ballot == ballot }, "an accept carries entries of its own ballot only")
        ballot.write(to: &bytes)
        ballotFirstSlot.write(to: &bytes)
        chosenUpTo.write(to: &bytes)
        first.write(to: &bytes)
        entries.writeWithoutBallots(to: &bytes)
    }

    init(from reader: inout BodyReader) throws(WireError) {
        let ballot = try Ballot(from: &reader)
        self.init(
            ballot: ballot, ballotFirstSlot: try Slot(from: &reader), chosenUpTo: try Slot(from: &reader), first: try Slot(from: &reader),
            entries: try .read(acceptedAt: ballot, from: &reader))
    }
}

extension Accepted: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        acknowledgement.write(to: &bytes)
        bytes.writeFlag(hasGap)
    }

    init(from reader: inout BodyReader) throws(WireError) {
        self.init(acknowledgement: try Acknowledgement(from: &reader), hasGap: try reader.flag())
    }
}

extension Mark: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        ballot.write(to: &bytes)
        upTo.write(to: &bytes)
        leaseHolders.write(to: &bytes)
    }

    init(from reader: inout BodyReader) throws(WireError) {
        self.init(ballot: try Ballot(from: &reader), upTo: try Slot(from: &reader), leaseHolders: try [NodeID](from: &reader))
    }
}

extension ReadGrant: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        ballot.write(to: &bytes)
        probe.write(to: &bytes)
        lease.write(to: &bytes)
        requiredSlot.write(to: &bytes)
    }

    init(from reader: inout BodyReader) throws(WireError) {
        self.init(
            ballot: try Ballot(from: &reader), probe: try Instant(from: &reader), lease: try TimeSpan(leaseFrom: &reader),
            requiredSlot: try Slot(from: &reader))
    }
}

extension Heartbeat {
    func write(to bytes: inout ByteBuffer, version: UInt8) {
        ballot.write(to: &bytes)
        ballotFirstSlot.write(to: &bytes)
        chosenUpTo.write(to: &bytes)
        sentAt.write(to: &bytes)
        lease.write(to: &bytes)
        lastAcknowledged.write(to: &bytes)
        // Wire version 3 can't carry the horizon. If the horizon matters, omit the probe too, or the receiver would think its table fresher
        // than it is.
        let probe = version > WireVersion.first || horizon == chosenUpTo ? echoedProbe : nil
        probe.writeOptional(to: &bytes)
        guard version > WireVersion.first else { return }
        bytes.writeFlags(quiescenceOffer != nil, storedByAllUpTo != nil)
        quiescenceOffer?.write(to: &bytes)
        storedByAllUpTo?.write(to: &bytes)
        bytes.writeLittleEndian(UInt32(clamping: chosenUpTo.distance(to: horizon)))
    }

    init(from reader: inout BodyReader) throws(WireError) {
        let ballot = try Ballot(from: &reader)
        let first = try Slot(from: &reader)
        let chosenUpTo = try Slot(from: &reader)
        let sentAt = try Instant(from: &reader)
        let lease = try TimeSpan(leaseFrom: &reader)
        let acknowledged = try Acknowledgement(from: &reader)
        let probe = try Instant?.readOptional(from: &reader)
        let (hasOffer, hasStored) = reader.version > WireVersion.first ? try reader.flags() : (false, false)
        self.init(
            ballot: ballot, ballotFirstSlot: first, chosenUpTo: chosenUpTo, sentAt: sentAt, lease: lease, lastAcknowledged: acknowledged,
            echoedProbe: probe, quiescenceOffer: hasOffer ? try HeartbeatGroupID(from: &reader) : nil,
            storedByAllUpTo: hasStored ? try Slot(from: &reader) : nil,
            horizon: reader.version > WireVersion.first ? chosenUpTo.advanced(by: Int(try reader.integer(as: UInt32.self))) : .none)
    }
}

extension HeartbeatReply {
    func write(to bytes: inout ByteBuffer, version: UInt8) {
        ballot.write(to: &bytes)
        sentAt.write(to: &bytes)
        acknowledgement.write(to: &bytes)
        chosenUpTo.write(to: &bytes)
        appliedUpTo.write(to: &bytes)
        probe.write(to: &bytes)
        // The second flag needs no negotiated version: it is set only in groups whose members all know it.
        bytes.writeFlags(hasFreeSpace, withholdsGrant)
        supportedLevel.write(to: &bytes, version: version)
        guard version > WireVersion.first else { return }
        bytes.writeLittleEndian(connectedVoterCount)
        bytes.writeFlags(isQuiescent, storedUpTo != nil)
        storedUpTo?.write(to: &bytes)
        bytes.writeLittleEndian(UInt16(clamping: (syncTime?.nanoseconds ?? 0) / 1_000_000))
    }

    init(from reader: inout BodyReader) throws(WireError) {
        let ballot = try Ballot(from: &reader)
        let sentAt = try Instant(from: &reader)
        let acknowledgement = try Acknowledgement(from: &reader)
        let chosenUpTo = try Slot(from: &reader)
        let appliedUpTo = try Slot(from: &reader)
        let probe = try Instant(from: &reader)
        let (hasFreeSpace, withholdsGrant) = try reader.flags()
        let level = try FeatureLevel(from: &reader)
        let connectedVoterCount: UInt8 = reader.version > WireVersion.first ? try reader.integer() : 0
        let (isQuiescent, hasStored) = reader.version > WireVersion.first ? try reader.flags() : (false, false)
        self.init(
            ballot: ballot, sentAt: sentAt, acknowledgement: acknowledgement, chosenUpTo: chosenUpTo, appliedUpTo: appliedUpTo,
            probe: probe, hasFreeSpace: hasFreeSpace, supportedLevel: level, connectedVoterCount: connectedVoterCount,
            isQuiescent: isQuiescent,
            storedUpTo: hasStored ? try Slot(from: &reader) : nil,
            syncTime: reader.version > WireVersion.first ? .milliseconds(Int64(try reader.integer(as: UInt16.self))) : nil,
            withholdsGrant: withholdsGrant)
    }
}

extension Fetch {
    func write(to bytes: inout ByteBuffer, version: UInt8) {
        from.write(to: &bytes)
        through.write(to: &bytes)
        if version > WireVersion.first { bytes.writeLittleEndian(messageCount) }
    }

    init(from reader: inout BodyReader) throws(WireError) {
        self.init(
            from: try Slot(from: &reader), through: try Slot(from: &reader),
            messageCount: reader.version > WireVersion.first ? try reader.integer() : 1)
    }
}

extension ChosenEntries {
    func write(to bytes: inout ByteBuffer, version: UInt8) {
        first.write(to: &bytes)
        chosenUpTo.write(to: &bytes)
        compactedUpTo.write(to: &bytes)
        if version > WireVersion.first { bytes.writeFlag(hasMoreMessages) }
        entries.writeWithBallots(to: &bytes)
    }

    init(from reader: inout BodyReader) throws(WireError) {
        let first = try Slot(from: &reader)
        let chosenUpTo = try Slot(from: &reader)
        let compactedUpTo = try Slot(from: &reader)
        let hasMoreMessages = reader.version > WireVersion.first ? try reader.flag() : false
        self.init(
            first: first, entries: try .readWithBallots(from: &reader), chosenUpTo: chosenUpTo, compactedUpTo: compactedUpTo,
            hasMoreMessages: hasMoreMessages)
    }
}
