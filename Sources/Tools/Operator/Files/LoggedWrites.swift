import Commands
import Foundation
import Paxos
import Rows
import ShardState
import Storage

/// Turns the chosen entries of one replica into the rows of `writes`.
struct LoggedWrites {
    private let names: [NodeID: String]
    /// A transaction across shards counts at its commit.
    private var prepared: [TransactionID: [WritesFile.Row]] = [:]

    private static let (wordBytesMax, wordsMax, commandBytesMax): (Int, Int, Int) = (1_000, 200, 4_000)

    /// The log counts up to `end`.
    static func add(of replica: StoredReplica, through end: Slot, to file: WritesFile) throws(StorageError) {
        var writes: LoggedWrites = LoggedWrites(names: try replica.nodeNames())
        var next: Slot? = nil
        var missing: Slot? = nil
        try replica.forEachPage { (entries) throws(StorageError) in
            let chosen: [SlottedEntry] = entries.filter { $0.slot <= end }
            for row in chosen {
                if let next, next < row.slot { missing = next }
                next = row.slot.next
            }
            try file.add(chosen.flatMap { writes.rows(of: $0) }, of: replica.owner.shardName)
        }
        // A running node may have compacted its log meanwhile.
        let directory: String = (replica.ledgerPath as NSString).deletingLastPathComponent
        guard let missing, missing <= replica.chosenUpTo, try ReplicaInspection(directory: directory, entriesMax: 0).compactedUpTo < missing
        else { return }
        throw StorageError(.damaged, "\(replica.ledgerPath) lacks slot \(missing), so writes would have a gap: ask another node")
    }

    private mutating func rows(of entry: SlottedEntry) -> [WritesFile.Row] {
        guard case .command(let bytes) = entry.entry.content, !SessionCommand.isTransfer(bytes),
            let command = try? SessionCommand(bytes: bytes)
        else { return [] }
        let node: String? = names[NodeID(rawValue: command.session.node)]
        switch command.mutation {
        case .write(let write): return Self.rows(of: write.operation, entry, node)
        case .transaction(let transaction): return transaction.writes.flatMap { Self.rows(of: $0, entry, node) }
        case .removeExpired(let keys, _): return keys.isEmpty ? [] : [Self.row(entry, nil, keys: keys, "expired")]
        case .twoPhase(.prepare(let prepare)): prepared[prepare.id] = prepare.transaction.writes.flatMap { Self.rows(of: $0, entry, node) }
        case .twoPhase(.abort(let id)): prepared[id] = nil
        case .twoPhase(.commit(let id, _)): return prepared.removeValue(forKey: id) ?? []
        default: break
        }
        return []
    }

    private static func rows(of write: any WriteOperation, _ entry: SlottedEntry, _ node: String?) -> [WritesFile.Row] {
        let text: String = String(decoding: write.text(Quoting(countMax: wordsMax, word)).utf8.prefix(commandBytesMax), as: UTF8.self)
        let keys: [Key] = write.isFlush ? [] : write.keyUses.filter { $0.access.contains(.write) }.map(\.key)
        return keys.isEmpty && !write.isFlush ? [] : [row(entry, node, keys: keys, text)]
    }

    private static func row(_ entry: SlottedEntry, _ node: String?, keys: [Key], _ command: String) -> WritesFile.Row {
        WritesFile.Row(entry, node: node, keys: keys.map { (Database(of: $0).number, Database.name(of: $0)) }, command: command)
    }

    private static func word(_ bytes: Bytes) -> String {
        let name: Bytes = Database.name(of: bytes)
        return "'\(String(decoding: name.prefix(wordBytesMax), as: UTF8.self))\(name.count > wordBytesMax ? "…" : "")'"
    }
}
