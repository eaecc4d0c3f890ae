import DecreeReplica
import DecreeRows
import DecreeSQLite

extension OverlaidRows {
    /// Throws `damaged` if rows that a key transfer between shards did not find are missing because of damage. The transfer can't tell that
    /// itself, since keys may expire between its reads. This check can, since no entry is applied while it runs.
    func throwIfCausedByDamage(_ missing: MissingRows) throws {
        switch missing {
        case .scannedKeysNotFound(let names, let id, let count):
            for row in try keys(after: id, limit: count) where names.contains(row.key) {
                guard try header(of: HashedKey(row.key))?.id != row.id else { continue }
                throw StorageError(.damaged, "\(fileReader.path) is damaged: the index of keys lacks the row with id \(row.id)")
            }
        case .collectionElements(let key):
            guard let row = try header(of: HashedKey(key)), row.kind != nil, !isExpiredOrFlushed(row, of: key) else { return }
            let stated = try collection(in: row)
            guard try totalOfElementChecksums(of: stated.id) != stated.hash else { return }
            let problem = "the elements of collection \(stated.id) are not those that its key's row sums up"
            throw StorageError(.damaged, "\(fileReader.path) is damaged: \(problem)")
        }
    }

    private func totalOfElementChecksums(of collection: UInt64) throws -> UInt64 {
        var sum: UInt64 = 0
        var rest = ElementRange.all
        while case let page = try elements(in: rest, of: collection, limit: 64), let last = page.last {
            sum &+= page.sumOfChecksums
            rest = rest.following(last.subkey)
        }
        return sum
    }
}
