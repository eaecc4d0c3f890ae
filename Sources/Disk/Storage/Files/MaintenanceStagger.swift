import DecreePaxos

/// Keeps the replicas of a shard from doing maintenance, such as checkpoints, at the same time. They get the same writes, so they would
/// reach the thresholds for it together. Every quorum would then be slow, and replicas that share a disk would also wait for each other. So
/// each node lowers its thresholds by a different percentage.
struct MaintenanceStagger {
    /// The percentage by which this node lowers each threshold that triggers maintenance, such as the frames between two checkpoints.
    private let thresholdReductionPercent: Int

    /// Lowers the thresholds by 0, 16 or 32 %, depending on the node's number. A gap of 16 % gives one node enough time to write and
    /// checkpoint a batch before the next node begins.
    init(node: NodeID) { thresholdReductionPercent = (Int(node.rawValue) + 2) % 3 * 16 }

    func staggeredThreshold(_ bound: Int) -> Int { bound - bound * thresholdReductionPercent / 100 }
}
