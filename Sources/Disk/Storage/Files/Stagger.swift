import DecreePaxos

/// Keeps the replicas of a group from doing the same upkeep at the same time. They get the same writes, and would stay in step. A quorum then
/// waits for the upkeep, and on a shared disk each waits for that of the others.
struct Stagger {
    /// The share of each bound that the node leaves unused, in hundredths.
    private let percent: Int

    /// Three nodes with neighbouring numbers differ. A table's batch and its checkpoint take less time than one step.
    init(node: NodeID) { percent = (Int(node.rawValue) + 2) % 3 * 16 }

    func shorten(_ bound: Int) -> Int { bound - bound * percent / 100 }
}
