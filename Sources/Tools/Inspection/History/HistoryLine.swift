import DecreeBackup
import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeStorage

struct HistoryLine {
    enum Cause: String {
        case command
        case expired
        /// A split or a merge moved the key into this shard.
        case moved
        /// Not a change: the key's state in the snapshot at which the known history begins.
        case snapshot
    }

    let shard: String
    let slot: Slot
    /// The command's position in its entry. Nil unless the entry has commands from several clients, or from a pipeline.
    var position: Int?
    /// When the change happened, in milliseconds since 1970.
    var time: UInt64
    /// The node to which the client was connected.
    var node: String?
    var cause: Cause
    /// The commands, in `redis-cli` syntax. For a script or a transaction, only those that write the key.
    var commands: [String] = []
    /// The value after the change. Nil if it can't be determined.
    var value: KeyValue?
    /// The slot at which the command was applied, if known.
    var appliedAt: Slot?
    /// Whether this command was already in the log when an earlier change took effect. If so, `restore --before` may be inexact for it.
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
    /// Whether this writes `key`, which is in its stored form.
    func writes(_ key: Key) -> Bool {
        guard isFlush else { return writtenKeys.contains(key) }
        return (self as? Flush)?.database.map { $0 == Database(of: key) } ?? true
    }
}
