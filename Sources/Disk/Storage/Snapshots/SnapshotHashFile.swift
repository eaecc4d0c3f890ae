import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// The one line in a snapshot's `SLOT.hash`: the slot and the snapshot's size in decimal, and its hash in hexadecimal. The word `agreed`
/// follows once a quorum of replicas has confirmed the snapshot's rows.
struct SnapshotHashFile {
    let snapshotOffer: SnapshotDescriptor

    private static let quorumConfirmedMarker = "agreed"

    var isConfirmedByQuorum: Bool { snapshotOffer.rowsHashAwaitingQuorum == nil }

    init(snapshotOffer: SnapshotDescriptor) { self.snapshotOffer = snapshotOffer }

    /// Reads `SLOT.hash`. Returns nil if it or its snapshot is missing, if it is malformed, or if its slot or size is not the snapshot's.
    init?(at slot: Slot, in folder: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        let path = "\(folder)/\(slot.rawValue)"
        guard let length = try fileSystem.byteCount(of: path + ".hash"), length < 200,
            let size = try fileSystem.byteCount(of: path + ".sqlite")
        else { return nil }
        let line = String(decoding: try fileSystem.read(path + ".hash", at: 0, count: Int(length)), as: UTF8.self)
        let words = line.split { $0 == " " || $0 == "\n" }
        guard line.hasSuffix("\n"), 3...4 ~= words.count, UInt64(words[0]) == slot.rawValue, UInt64(words[1]) == size,
            let hash = UInt64(words[2], radix: 16), words.count == 3 || words[3] == Self.quorumConfirmedMarker
        else { return nil }
        // Mark an unconfirmed snapshot by a non-nil `rowsHashAwaitingQuorum`. The file does not store that hash, so 0 is a placeholder.
        let rows = words.count == 4 ? nil : TableHash(slot: slot, value: 0)
        snapshotOffer = SnapshotDescriptor(slot: slot, byteCount: size, fileHash: hash, rowsHashAwaitingQuorum: rows)
    }

    var bytes: [UInt8] {
        let words =
            ["\(snapshotOffer.slot.rawValue)", "\(snapshotOffer.byteCount)", hexadecimal(snapshotOffer.fileHash)]
            + (isConfirmedByQuorum ? [Self.quorumConfirmedMarker] : [])
        return Array((words.joined(separator: " ") + "\n").utf8)
    }
}
