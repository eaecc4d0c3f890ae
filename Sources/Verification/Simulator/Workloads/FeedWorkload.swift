import DecreePaxos
import DecreeReplica

/// A list is capped or replaced as fast as its shard allows, while a split copies it. The split must finish, and the list must stay intact.
final class FeedWorkload: NodeWorkload {
    private var key: String { space.key("feed") }
    /// Whether the list is replaced instead of capped. With the smallest steps of long commands, one batch of a capped list would take 500
    /// round trips.
    private var isReplaced: Bool { variant.isMultiple(of: 2) || space.run.simulation.limits.shard.workUnitsPerStepMax < 60 }
    /// The elements in a batch. For a capped list, that is more than a split copies over a long distance while it holds writes back.
    private var batchCount: Int { (isReplaced ? 2 : 16) * space.run.simulation.limits.shard.keyMoveElementsPerReadMax }
    private var isWritten: Bool = false

    override func start() {
        guard space.run.simulation.limits.shard.keyMoveElementsPerReadMax <= 16 else { return }
        // With such small steps, the first pass, the holds and the last copy take a few hundred round trips for each split.
        space.run.furtherSplitTime = .milliseconds(40_000)
        space.repeating { [self] program, connection in
            repeat {
                let tag = space.run.newTag("")
                let push = ["RPUSH", key] + Array(repeating: tag, count: batchCount)
                let commands = isReplaced ? [["DEL", key], push] : [push, ["LTRIM", key, "-\(batchCount + 1)", "-1"]]
                guard try connection.send(Request(space.run.way(program, commandCount: 2), keys: [key], commands)).isDone else { return }
                isWritten = true
            } while isMoving && program.simulation.isUnderLoad
            try program.sleep { isMoving || !program.simulation.isUnderLoad }
        }
    }

    private var isMoving: Bool { space.run.movingFamilies.contains(space.family) }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        guard isWritten else { return }
        let tags = try space.connection(program, at: node).insist(Request(["LRANGE", key, "0", "-1"])).value.words
        let isWhole = (batchCount...batchCount + 1).contains(tags.count) && Set(tags.suffix(batchCount)).count == 1
        try program.expect(isWhole, "splits: \(key) has \(tags.count) elements, which do not end with a batch of \(batchCount)")
    }
}
