import DecreeReplica
import DecreeShardState
import DecreeStorage

/// What is chosen is applied in memory, and written into the table's file 4,096 entries at a time; reads are of keys that exist.
func measureTable(_ results: inout Results) throws {
    for batch in [1, 64] {
        try results.measure("table-apply-\(batch)", Gate.allCases) {
            let commands = 8192
            let replica = try MeasuredReplica()
            replica.fill()
            let batches = (0..<commands / batch).map { _ in replica.entries(batch) }
            let counts = Counts.of {
                for batch in batches { replica.table.apply(batch) }
            }
            return (counts, commands)
        }
        try results.measure("table-read-memory-\(batch)", [.allocations, .reads]) {
            let replica = try MeasuredReplica()
            replica.fill()
            return countReads(ofBatch: batch, replica)
        }
        try results.measure("table-read-file-\(batch)", [.allocations, .reads]) {
            let replica = try MeasuredReplica()
            replica.fill()
            try replica.reopen()
            // The first look-up opens the file.
            replica.table.read([.get(key: Sample.key(0))])
            return countReads(ofBatch: batch, replica)
        }
    }
}

/// Each key once, as a client of many would ask for it.
private func countReads(ofBatch batch: Int, _ replica: MeasuredReplica) -> (counts: Counts, commands: Int) {
    let turns = 8192 / batch
    let reads = (0..<turns).map { turn in
        (0..<batch).map { Query.get(key: Sample.key(UInt64(turn * batch + $0))) }
    }
    let counts = Counts.of {
        for batch in reads { replica.table.read(batch) }
    }
    return (counts, turns * batch)
}
