import DecreeHashing
import DecreePaxos
import DecreeSQLite
import Synchronization

/// A small file that says how far a replica's log reached when it stopped writing its ledger. A repair then knows that the unreadable rows
/// beyond that slot were no acceptances. The note is not synced, and counts only until the ledger's next boot.
struct LogEndNote {
    private let path: String
    private let fileSystem: any StorageFileSystem

    init(ofLedger path: String, _ fileSystem: any StorageFileSystem) {
        self.path = path + "-end"
        self.fileSystem = fileSystem
    }

    /// The replica must acknowledge no entry above `lastSlot` during this boot.
    func write(lastSlot: Slot, of boot: Boot) { try? fileSystem.write(Self.text(lastSlot, boot), to: path, at: 0) }

    /// Nil unless the note is intact, and was written by the last boot of the ledger behind `connection`.
    func lastSlot(_ connection: borrowing Connection) throws(StorageError) -> Slot? {
        guard (try? fileSystem.byteCount(of: path)) != nil, let bytes = try? fileSystem.read(path, at: 0, count: 64),
            let slot = UInt64(String(decoding: bytes.prefix { $0 != UInt8(ascii: " ") }, as: UTF8.self)).map({ Slot($0) }),
            let boot = try BootHistoryTable.read(connection).last
        else { return nil }
        return bytes.starts(with: Self.text(slot, boot)) ? slot : nil
    }

    private static func text(_ slot: Slot, _ boot: Boot) -> [UInt8] {
        Array("\(slot.rawValue) \(Checksum.of(Array("\(slot.rawValue) \(boot.rawValue)".utf8)))\n".utf8)
    }
}

/// The highest slot whose entry an open ledger has reported as durable.
final class LogEnd: Sendable {
    private let lastSlot: Atomic<UInt64>
    private let boot: Boot
    private let note: LogEndNote

    init(_ lastSlot: Slot, of boot: Boot, _ note: LogEndNote) {
        self.lastSlot = Atomic(lastSlot.rawValue)
        self.boot = boot
        self.note = note
    }

    func advance(over entries: [SlottedEntry]) {
        lastSlot.max(entries.reduce(0) { max($0, $1.slot.rawValue) }, ordering: .sequentiallyConsistent)
    }

    /// The ledger must commit nothing afterwards.
    func writeNote() { note.write(lastSlot: Slot(lastSlot.load(ordering: .sequentiallyConsistent)), of: boot) }
}
