import DecreeShardState
import DequeModule

/// The rows that a split or merge has read, and has not yet sent to the receiving shard.
struct TransferOutbox {
    private var rows: Deque<TransferredRow> = []

    var isEmpty: Bool { rows.isEmpty }
    var byteCount: Int { rows.reduce(0) { $0 + $1.byteCount } }

    mutating func append(_ row: TransferredRow) { rows.append(row) }

    mutating func append(_ changes: [TransferredRow.ChangedElement], of key: [UInt8], partBytesMax: Int) {
        var part = [TransferredRow.ChangedElement]()
        var partBytes = 0
        for change in changes {
            let byteCount = change.subkey.count + (change.value?.count ?? 0)
            if partBytes + byteCount > partBytesMax, !part.isEmpty {
                rows.append(.elements(key: key, part))
                part = []
                partBytes = 0
            }
            part.append(change)
            partBytes += byteCount
        }
        if !part.isEmpty { rows.append(.elements(key: key, part)) }
    }

    /// Removes and returns the first rows that fit into `byteCount`, or a single larger one.
    mutating func take(byteCount: Int) -> [TransferredRow] {
        var taken = [TransferredRow]()
        var remaining = byteCount
        while let next = rows.first, taken.isEmpty || next.byteCount <= remaining {
            remaining -= next.byteCount
            taken.append(rows.removeFirst())
        }
        return taken
    }
}
