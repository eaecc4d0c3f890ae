import DecreePaxos
import NIOCore

// An entry on the wire: [slot u64] [ballot] stamp u64, kind u8, length u32, payload. Kind and payload are those of a ledger row
// (`Entry.Content`). Slot and ballot are left out where the message gives them once for all entries.

extension Entry {
    /// The size of the smallest entry, without slot and ballot.
    static let byteCountMin = 13

    func writeWithoutBallot(to bytes: inout ByteBuffer) {
        stamp.write(to: &bytes)
        bytes.writeInteger(content.kind)
        switch content {
        case .command(let command): bytes.writeByteString(command)
        case .noOperation, .configuration, .settings: bytes.writeByteString(content.payload)
        }
    }

    init(ballot: Ballot, from reader: inout BodyReader) throws(WireError) {
        let stamp = try Stamp(from: &reader)
        let kind = try reader.integer(as: UInt8.self)
        guard let content = Content(kind: kind, payload: try reader.byteString()) else { throw .malformed("content of an entry") }
        self.init(ballot: ballot, stamp: stamp, content: content)
    }
}

extension [Entry] {
    /// Writes each entry's own ballot before it.
    func writeWithBallots(to bytes: inout ByteBuffer) {
        bytes.writeLittleEndian(UInt32(count))
        for entry in self {
            entry.ballot.write(to: &bytes)
            entry.writeWithoutBallot(to: &bytes)
        }
    }

    static func readWithBallots(from reader: inout BodyReader) throws(WireError) -> [Entry] {
        try reader.list(itemSize: Ballot.byteCount + Entry.byteCountMin) { (reader, _) throws(WireError) in
            try Entry(ballot: try Ballot(from: &reader), from: &reader)
        }
    }

    /// Writes entries that were all accepted at one ballot, which the message names.
    func writeWithoutBallots(to bytes: inout ByteBuffer) {
        bytes.writeLittleEndian(UInt32(count))
        for entry in self { entry.writeWithoutBallot(to: &bytes) }
    }

    static func read(acceptedAt ballot: Ballot, from reader: inout BodyReader) throws(WireError) -> [Entry] {
        try reader.list(itemSize: Entry.byteCountMin) { (reader, _) throws(WireError) in try Entry(ballot: ballot, from: &reader) }
    }
}

extension [SlottedEntry] {
    func writeSlotted(to bytes: inout ByteBuffer) {
        bytes.writeLittleEndian(UInt32(count))
        for slotted in self {
            slotted.slot.write(to: &bytes)
            slotted.entry.ballot.write(to: &bytes)
            slotted.entry.writeWithoutBallot(to: &bytes)
        }
    }

    static func readSlotted(from reader: inout BodyReader) throws(WireError) -> [SlottedEntry] {
        try reader.list(itemSize: 8 + Ballot.byteCount + Entry.byteCountMin) { (reader, previous: SlottedEntry?) throws(WireError) in
            let slot = try Slot(from: &reader)
            if let previous, previous.slot >= slot { throw .malformed("entries out of order") }
            return SlottedEntry(slot: slot, entry: try Entry(ballot: try Ballot(from: &reader), from: &reader))
        }
    }
}

extension [Configuration.Member] {
    /// Per member: node u16, incarnation u64, voter u8.
    private static var memberByteCount: Int { 11 }

    func writeMembers(to bytes: inout ByteBuffer) {
        bytes.writeLittleEndian(UInt32(count))
        for member in self {
            member.node.write(to: &bytes)
            bytes.writeLittleEndian(member.incarnation.rawValue)
            bytes.writeFlag(member.isVoter)
        }
    }

    static func readMembers(from reader: inout BodyReader) throws(WireError) -> [Configuration.Member] {
        try reader.list(itemSize: memberByteCount) { (reader, previous: Configuration.Member?) throws(WireError) in
            let node = try NodeID(from: &reader)
            if let previous, previous.node >= node { throw .malformed("members out of order") }
            return Configuration.Member(node: node, incarnation: Incarnation(rawValue: try reader.integer()), isVoter: try reader.flag())
        }
    }
}
