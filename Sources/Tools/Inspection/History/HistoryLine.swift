import DecreeBackup
import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeStorage

/// One change of a key.
struct HistoryLine {
    enum Cause: String {
        case command
        case expired
        /// A split or a merge has brought the key into this shard.
        case moved
        /// No change: the key is as a snapshot has it, with which the known past begins.
        case snapshot
    }

    let shard: String
    let slot: Slot
    /// Nil unless its entry has several clients' commands, or those of a pipeline.
    var position: Int?
    /// In milliseconds since 1970.
    var time: UInt64
    /// The node to which the client was connected.
    var node: String?
    var cause: Cause
    /// As `redis-cli` reads them. A script or a transaction has those that write the key.
    var commands: [String] = []
    /// Nil if it can't be known.
    var value: KeyValue?
    /// The entry that has carried the command out, where that is known.
    var appliedAt: Slot?
    /// The command was in the log already while an earlier change took effect. `--before` it may then not be exact.
    var hasWaited = false

    var name: CommandName { CommandName(shard: shard, slot, position: position) }
}

extension HistoryLine {
    init(_ mutation: Mutation, of key: Key, in shard: String, from origin: CommandOrigin, _ nodeNames: [NodeID: String]) {
        self.init(shard: shard, slot: origin.slot, time: origin.stamp.rawValue, cause: .command)
        switch mutation {
        case .removeExpired: cause = .expired
        case .transfer: cause = .moved
        case .write(let write): commands = [write.operation.redisText]
        case .transaction(let transaction): commands = transaction.writes.filter { $0.writes(key) }.map(\.redisText)
        default: commands = [MutationText.of(mutation)]
        }
        if cause == .command { position = origin.position }
        if cause == .command, origin.session != .none { node = nodeNames[NodeID(rawValue: origin.session.node)] }
    }
}

extension WriteOperation {
    /// `key` is as it is stored.
    func writes(_ key: Key) -> Bool {
        guard isFlush else { return writtenKeys.contains(key) }
        return (self as? Flush)?.database.map { $0 == Database(of: key) } ?? true
    }
}
