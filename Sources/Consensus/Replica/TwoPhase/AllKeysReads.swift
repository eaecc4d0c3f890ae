import DecreeCommands
import DecreeShardState

/// Makes linearizable reads of all keys, such as `KEYS`, wait for the transactions across shards that were prepared when the read came.
/// Such a transaction may have been acknowledged to its client already. Later ones are not waited for, since a busy shard always has some.
final class AllKeysReads {
    private let transactionRecovery: TransactionRecovery
    private let startRead: (Query, QueryID, ReadPipeline.ID?, QueryVote?) -> Void
    private let deliverAnswer: (ReplicaAnswer) -> Void
    /// The reads that the table has not answered yet, each with the value that `transactionChangeCount` had at its arrival.
    private var readsInFlight: [QueryID: (query: Query, changeCount: Int)] = [:]
    private var readsAwaitingCommitOrAbort: [(id: QueryID, query: Query, awaited: [TransactionID])] = []
    private var transactionChangeCount: Int = 0

    init(
        _ recovery: TransactionRecovery, startRead: @escaping (Query, QueryID, ReadPipeline.ID?, QueryVote?) -> Void,
        deliverAnswer: @escaping (ReplicaAnswer) -> Void
    ) {
        self.transactionRecovery = recovery
        self.startRead = startRead
        self.deliverAnswer = deliverAnswer
    }

    /// Starts a read of all keys. Its answer is used only if, when it arrives, no transaction across shards awaits its commit or abort, and
    /// none has changed its state during the read. Checking at the start would not do, since the table may not have applied all chosen
    /// entries yet.
    func begin(_ query: Query, for id: QueryID, in pipeline: ReadPipeline.ID?, vote: QueryVote?) {
        guard !readsAwaitingCommitOrAbort.contains(where: { $0.id == id }),
            readsInFlight.updateValue((query, transactionChangeCount), forKey: id) == nil
        else { return }
        startRead(query, id, pipeline, vote)
    }

    /// Withholds the answer to a read of all keys if it may lack the writes of a transaction across shards, and returns true in that case.
    /// The read is repeated once the undecided transactions have committed or aborted.
    func withholdAnswerIfPossiblyStale(_ answer: ReplicaAnswer) -> Bool {
        guard !readsInFlight.isEmpty else { return false }
        if case .readRefused(let id, _) = answer { readsInFlight[id] = nil }
        guard case .readAnswered(let id, _) = answer, let first = readsInFlight.removeValue(forKey: id) else { return false }
        let awaited = transactionRecovery.undecidedTransactionIDs
        guard first.changeCount != transactionChangeCount || !awaited.isEmpty else { return false }
        readsAwaitingCommitOrAbort.append((id, first.query, awaited))
        resumeReadsNoLongerBlocked()
        return true
    }

    func openTransactionsChanged() {
        transactionChangeCount += 1
        resumeReadsNoLongerBlocked()
    }

    private func resumeReadsNoLongerBlocked() {
        for next in exchange(&readsAwaitingCommitOrAbort, with: []) {
            let states = next.awaited.compactMap(transactionRecovery.state)
            if states.contains(.stalled) {
                deliverAnswer(.readAnswered(next.id, .failed(.undecided)))
            } else if states.contains(.prepared) {
                readsAwaitingCommitOrAbort.append(next)
            } else {
                startRead(next.query, next.id, nil, nil)
            }
        }
    }
}
