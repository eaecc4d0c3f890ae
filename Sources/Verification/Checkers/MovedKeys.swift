import DecreeCommands
package import DecreePaxos
import DecreeRows
package import DecreeShardState

/// The keys of a split or a merge, as one of its two shards has them when their ownership changes. Both shards must have the same contents,
/// even for keys that no client reads.
package struct MovedKeys: Sendable {
    private struct Content: Equatable, Sendable {
        let value: Bytes
        let elements: [Element]
        let expiresAt: UInt64?
    }

    package let transfer: KeyTransfer
    private let time: UInt64
    private var contents: [Key: Content] = [:]

    /// Nil unless `mutation`, which `table` has just applied, handed keys over or began to serve them.
    package init?(after mutation: Mutation, in table: ReferenceTable, before: KeyTransfers) {
        guard case .transfer(let command) = mutation, let transfer: KeyTransfer = table.machine.transfers[command.link],
            transfer.stage != before[command.link]?.stage
        else { return nil }
        switch command.step {
        case .handOver, .open: self.transfer = transfer
        default: return nil
        }
        time = table.rows.time
        for row in table.rows.rows where transfer.keys.contains(row.key) {
            // A collection's ID differs between shards, so it is left out of the comparison.
            let collection = row.kind.flatMap { Collection(kind: $0, bytes: row.value) }
            contents[row.key] = Content(
                value: collection.map { Array("\($0.kind) \($0.count) \($0.details)".utf8) } ?? row.value,
                elements: collection.map { table.rows.elements(in: .all, of: $0.id, limit: .max) } ?? [], expiresAt: row.expiresAt)
        }
    }

    package func isOriginal(in source: ShardID, of copy: MovedKeys, in receiver: ShardID) -> Bool {
        let links = [transfer.link, copy.transfer.link]
        return transfer.attempt == copy.transfer.attempt
            && (links == [.split(to: receiver.rawValue), .first] || links == [.mergeInto(receiver.rawValue), .mergeFrom(source.rawValue)])
    }

    /// Describes the first key that differs from `source`, if any. Keys that expired in the meantime need not be copied.
    package func problem(asCopyOf source: MovedKeys) -> String? {
        let keys = Set(contents.keys).union(source.contents.keys).sorted { $0.precedes($1) }
        let wrong: Key? = keys.first { key in
            contents[key] != source.contents[key] && !hasExpiryPassed((source.contents[key] ?? contents[key])?.expiresAt, at: time)
        }
        return wrong.map { "splits: the new shard begins to serve \(String(decoding: $0, as: UTF8.self)) with other contents than it had" }
    }
}
