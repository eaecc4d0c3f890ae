package import DecreePaxos

/// Gathers the reads of one iteration of an event loop, for all shards, and has one round confirm them. Confined to that loop.
package final class RoundBatcher {
    /// Begins a round at the node's `RoundExchange`. The completion is called on this loop, once for each index of the quorums.
    package typealias BeginRound = ([ShardQuorum], _ completion: @escaping (_ index: Int, _ isConfirmed: Bool) -> Void) -> Void

    let roles: PublishedRoles
    private let runAtEndOfIteration: (@escaping () -> Void) -> Void
    private let beginRound: BeginRound
    private var quorums: [ShardQuorum] = []
    /// One for each of `quorums`.
    private var confirmations: [ReadConfirmation] = []
    private var indexByShard: [ShardID: Int] = [:]

    package init(roles: PublishedRoles, runAtEndOfIteration: @escaping (@escaping () -> Void) -> Void, beginRound: @escaping BeginRound) {
        self.roles = roles
        self.runAtEndOfIteration = runAtEndOfIteration
        self.beginRound = beginRound
    }

    /// Returns the confirmation by the next round. It is valid only for reads that arrived before this call.
    func confirmation(by quorum: ShardQuorum) -> ReadConfirmation {
        if let index = indexByShard[quorum.shard], quorums[index] == quorum { return confirmations[index] }
        if quorums.isEmpty { runAtEndOfIteration { [weak self] in self?.flush() } }
        let confirmation = ReadConfirmation()
        indexByShard[quorum.shard] = quorums.count
        quorums.append(quorum)
        confirmations.append(confirmation)
        return confirmation
    }

    private func flush() {
        indexByShard.removeAll(keepingCapacity: true)
        let waiting = exchange(&confirmations, with: [])
        beginRound(exchange(&quorums, with: [])) { waiting[$0].settle(isConfirmed: $1) }
    }
}
