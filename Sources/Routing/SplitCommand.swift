import Commands
import Replica
import Rows
import ShardState

/// A command for keys of several shards, split into one command for each shard. It also merges their outcomes into one. Each part is atomic
/// within its shard and independent of the others.
struct SplitCommand {
    struct Part {
        let ordinal: Int
        let command: Command
        /// The positions of this part's keys in the whole command.
        let positions: [Int]
    }

    let parts: [Part]
    private let answersEachKey: Bool
    let isMutation: Bool
    private let keyCount: Int

    /// Nil if the whole command has to be atomic. `ordinals` names the owning shard of each key.
    init?(_ command: Command, keys: [[UInt8]], ordinals: [Int]) {
        guard let operation = command.operation as? any SplitsByShard else { return nil }
        func make(_ keys: [Key]) -> Command {
            let part = type(of: operation).init(keys: keys)
            return (part as? any WriteOperation).map { .mutation(.write($0)) } ?? (part as? any ReadOperation).map { .query(.read($0)) }
                ?? command
        }
        answersEachKey = type(of: operation).answersEachKey
        isMutation = operation is any WriteOperation
        keyCount = keys.count
        let positionsByOrdinal = Dictionary(grouping: ordinals.indices) { ordinals[$0] }
        parts = positionsByOrdinal.sorted { $0.key < $1.key }.map { ordinal, positions in
            Part(ordinal: ordinal, command: make(positions.map { keys[$0] }), positions: positions)
        }
    }

    /// Merges the answers of all parts, which come in the order of `parts`.
    func merged(_ replies: [ServiceReply]) -> ServiceReply { answersEachKey ? mergedValues(replies) : mergedSum(replies) }

    private func mergedValues(_ replies: [ServiceReply]) -> ServiceReply {
        var whole = [[UInt8]?](repeating: nil, count: keyCount)
        for (part, reply) in zip(parts, replies) {
            guard case .outcome(.values(let values)) = reply, values.count == part.positions.count else {
                return failure(reply, among: replies)
            }
            for (position, value) in zip(part.positions, values) { whole[position] = value }
        }
        return .outcome(.values(whole))
    }

    private func mergedSum(_ replies: [ServiceReply]) -> ServiceReply {
        var sum: Int64 = 0
        for reply in replies {
            guard case .outcome(.integer(let number)) = reply else { return failure(reply, among: replies) }
            sum &+= number
        }
        return .outcome(.integer(sum))
    }

    /// If a part of a mutation may have been applied, the failure of the whole is never definite.
    private func failure(_ reply: ServiceReply, among replies: [ServiceReply]) -> ServiceReply {
        if isMutation, replies.contains(where: { !$0.isDefiniteFailure }) { return .failed(.partlyApplied) }
        return reply.isDefiniteFailure ? reply : .failed(.unavailable("a shard's answer does not fit the command"))
    }
}

extension ServiceFailure {
    static let partlyApplied: ServiceFailure = .indeterminate("one shard's part of the command failed, another's may have been applied")
}

extension ServiceReply {
    var isDefiniteFailure: Bool {
        switch self {
        case .failed(let failure): failure.isDefinite
        case .outcome(.failed): true
        case .outcome: false
        }
    }
}
