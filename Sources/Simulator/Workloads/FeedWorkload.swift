import RESP
import Replica

/// A capped list gets batches as fast as its shard takes them, while a split is pending. The split has to end, and the list to stay whole.
final class FeedWorkload: NodeWorkload {
    private let space: Keyspace
    private let key: String
    /// More than a split copies over a long distance while it holds writes back. Only runs with small steps have a feed.
    private let batchCount: Int
    private var isWritten: Bool = false

    init(_ space: Keyspace) {
        self.space = space
        key = space.key("feed")
        batchCount = 16 * space.run.simulation.limits.shard.movedElementsMax
    }

    func start() {
        guard batchCount <= 256 else { return }
        space.repeating(needsNewestLevel: true) { [self] program, connection in
            repeat {
                let tag = space.run.newTag("")
                let commands = [["RPUSH", key] + Array(repeating: tag, count: batchCount), ["LTRIM", key, "-\(batchCount + 1)", "-1"]]
                guard try connection.send(Request(.transaction, keys: [key], commands)).isDone else { return }
                isWritten = true
            } while isMoving && program.simulation.isUnderLoad
            try program.sleep { isMoving || !program.simulation.isUnderLoad }
        }
    }

    private var isMoving: Bool { space.run.movingFamilies.contains(space.family) }

    func audit(_ program: Program, at node: SimulatedNode) throws {
        guard isWritten else { return }
        let tags = try space.connection(program, at: node).insist(Request(["LRANGE", key, "0", "-1"])).value.words
        let isWhole = (batchCount...batchCount + 1).contains(tags.count) && Set(tags.suffix(batchCount)).count == 1
        try program.expect(isWhole, "splits: \(key) has \(tags.count) elements, which do not end with a batch of \(batchCount)")
    }
}
