import DecreeStorage

/// Measures the ledger's work for one turn of a replica: the commit of a batch over compacted rows, including checkpoints.
func measureLedger(_ results: inout Results) throws {
    // Each case has enough turns to fill the write-ahead log.
    for (batch, turns) in [(1, 1024), (8, 1024), (64, 128), (512, 32)] {
        try results.measure("ledger-turn-\(batch)", Gate.allCases) {
            let replica = try MeasuredReplica()
            try replica.fillLog()
            for _ in 0..<16 { replica.commit(replica.write(of: replica.entries(batch))) }
            let writes = (0..<turns).map { _ in replica.write(of: replica.entries(batch)) }
            let before = replica.ledger.commitCount ?? 0
            let counts = Counts.of {
                for write in writes { replica.commit(write) }
            }
            precondition(replica.ledger.commitCount == before + turns, "a turn is one commit")
            precondition(counts.syncs >= turns, "a commit is synced")
            return (counts, turns * batch)
        }
    }
}
