import DecreeCommands
import DecreeReplica
import DecreeShardState
import DecreeStorage

/// Measures applies and reads. Chosen entries are applied in memory, and written to the table's file 4,096 at a time. All keys that are
/// read exist.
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
    try results.measure("table-replay-long-string", [.allocations]) { try countReplayOfReads() }
}

/// Measures a start that replays entries which only compare a long string. It must cache that string, and not read it again for each entry.
private func countReplayOfReads() throws -> (counts: Counts, commands: Int) {
    let replica = try MeasuredReplica()
    let key = Array("long".utf8)
    replica.fill { $0 == 2 ? .write(SetString(key: key, value: [UInt8](repeating: 0, count: 2 << 20))) : nil }
    let commands = StorageLimits().logReplayChunkEntriesMax + 1024
    replica.ledger.commit(replica.write(of: replica.entries(commands) { _ in .write(SetString(key: key, condition: .ifEqual([1]))) }))
    replica.ledger.commit(replica.write(of: replica.entries(1)))
    return (try Counts.of { try replica.reopen() }, commands)
}

/// Reads each key once, in batches, as many clients would.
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
