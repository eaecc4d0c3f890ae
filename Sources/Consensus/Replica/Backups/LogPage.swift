package import DecreePaxos
package import DecreeRows

/// Chosen entries of a shard, as `DECREE LOG READ` gives them.
package struct LogPage: Hashable, Sendable {
    /// The last slot that the replica had available for this read. The page may end before it.
    package let lastAvailableSlot: Slot
    /// The entries, ascending and without a gap. Their ballots are left out, since replicas accept the same value at different ballots.
    package let entries: [SlottedEntry]

    package init(_ entries: [SlottedEntry], lastAvailableSlot: Slot) {
        self.lastAvailableSlot = lastAvailableSlot
        self.entries = entries.map {
            SlottedEntry(slot: $0.slot, entry: Entry(ballot: .zero, stamp: $0.entry.stamp, content: $0.entry.content))
        }
    }
}

/// The encoding: `lastAvailableSlot` as u64, then the list of entries. Each entry has its slot (u64), its stamp (u64), its kind (u8), its
/// length-prefixed payload, and its `Entry.checksum` (u64).
extension LogPage: ByteForm {
    package var byteCount: Int { entries.reduce(16) { $0 + $1.entry.byteCount } }

    package func write(to writer: inout ByteWriter) {
        writer.write(lastAvailableSlot.rawValue)
        writer.write(list: entries) { writer, row in
            writer.write(row.slot.rawValue)
            writer.write(row.entry.stamp.rawValue)
            writer.write(row.entry.content.kind)
            writer.write(counted: row.entry.content.payload)
            writer.write(row.entry.checksum(at: row.slot))
        }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        lastAvailableSlot = Slot(try reader.read(UInt64.self))
        entries = try reader.readList(Self.decodeEntry(from:))
        let hasGap = zip(entries, entries.dropFirst()).contains { $0.slot.next != $1.slot }
        guard !hasGap else { throw .malformed("a page of the log, which has a gap") }
    }

    private static func decodeEntry(from reader: inout ByteReader) throws(CodingError) -> SlottedEntry {
        let slot: UInt64 = try reader.read()
        let stamp: UInt64 = try reader.read()
        guard slot < Int64.max, let content = Entry.Content(kind: try reader.read(), payload: try reader.readCounted()) else {
            throw .malformed("an entry of the log")
        }
        let entry = Entry(ballot: .zero, stamp: Stamp(rawValue: stamp), content: content)
        guard try reader.read(UInt64.self) == entry.checksum(at: Slot(slot)) else { throw .malformed("the checksum of an entry") }
        return SlottedEntry(slot: Slot(slot), entry: entry)
    }
}
