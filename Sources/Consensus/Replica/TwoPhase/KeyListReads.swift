import DecreeCommands
import DecreeShardState

/// Makes linearizable reads of all keys, such as `KEYS`, wait for the transactions across shards that were prepared when the read came.
/// Such a transaction may have been acknowledged to its client already. Later ones are not waited for, since a busy shard always has some.
final class KeyListReads {
    private let recovery: TransactionRecovery
    private let read: (Query, QueryID, ReadPipeline.ID?) -> Void
    private let deliver: (ReplicaAnswer) -> Void
    /// The reads that the table has not answered yet, each with the value that `transactionChangeCount` had at its arrival.
    private var readsInFlight: [QueryID: (query: Query, changeCount: Int)] = [:]
    private var readsAwaitingDecisions: [(id: QueryID, query: Query, awaited: [TransactionID])] = []
    private var changeCount: Int = 0

    init(
        _ recovery: TransactionRecovery, read: @escaping (Query, QueryID, ReadPipeline.ID?) -> Void,
        deliver: @escaping (ReplicaAnswer) -> Void
    ) {
        self.recovery = recovery
        self.read = read
        self.deliver = deliver
    }

    /// Starts a read of all keys. Its answer is used only if no transaction across shards is prepared and undecided by then, and none has
    /// changed its state meanwhile. A check at the start would not do, since the table may not have applied all chosen entries yet.
    func begin(_ query: Query, for id: QueryID, in pipeline: ReadPipeline.ID?) {
        guard !readsAwaitingDecisions.contains(where: { $0.id == id }), readsInFlight.updateValue((query, changeCount), forKey: id) == nil
        else { return }
        read(query, id, pipeline)
    }

    /// Withholds the answer to a read of all keys if it may lack the writes of a transaction across shards, and returns true in that case.
    /// The read is repeated once the undecided transactions have committed or aborted.
    func consumeAnswer(_ answer: ReplicaAnswer) -> Bool {
        guard !readsInFlight.isEmpty else { return false }
        if case .readRefused(let id, _) = answer { readsInFlight[id] = nil }
        guard case .read(let id, _) = answer, let first = readsInFlight.removeValue(forKey: id) else { return false }
        let awaited: [TransactionID] = recovery.undecidedIDs
        guard first.changeCount != changeCount || !awaited.isEmpty else { return false }
        readsAwaitingDecisions.append((id, first.query, awaited))
        resumeDecidedReads()
        return true
    }

    func openTransactionsChanged() {
        changeCount += 1
        resumeDecidedReads()
    }

    private func resumeDecidedReads() {
        for next in exchange(&readsAwaitingDecisions, with: []) {
            let states: [OpenTransaction.State] = next.awaited.compactMap(recovery.state)
            if states.contains(.stalled) {
                deliver(.read(next.id, .failed(.undecided)))
            } else if states.contains(.prepared) {
                readsAwaitingDecisions.append(next)
            } else {
                read(next.query, next.id, nil)
            }
        }
    }
}
