import DecreePaxos

/// Keeps the replicas of a group from doing maintenance, such as checkpoints, at the same time, by shortening each node's thresholds by a
/// different percentage. The replicas get the same writes, so they would otherwise reach a threshold together. Every quorum would then wait
/// for the maintenance, and on a shared disk each replica would also wait for that of the others.
struct Stagger {
    /// The percentage by which this node shortens each threshold.
    private let reductionPercent: Int

    /// Gives three consecutive node numbers 0, 16 and 32 %. A table's batch and its checkpoint take less time than the 16 % between two
    /// nodes, so they don't overlap.
    init(node: NodeID) { reductionPercent = (Int(node.rawValue) + 2) % 3 * 16 }

    func shorten(_ bound: Int) -> Int { bound - bound * reductionPercent / 100 }
}
