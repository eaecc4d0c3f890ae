import DecreeBackup
import DecreeClient
import DecreeClusterFile
import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeSharding
import DecreeStorage

/// Finds the chosen commands in the logs, without a replay. Some of them may have been refused, or have changed nothing.
struct ChosenCommands {
    /// All parts of a transaction across shards have the same.
    struct ID: Hashable {
        private let numbers: SIMD2<UInt64>
        /// -1 for a transaction across shards.
        private let shard: Int32
        /// -1 for all of the entry, and -2 for some of it.
        fileprivate var position: Int32

        fileprivate init(_ origin: CommandOrigin, inShard shard: Int32) {
            numbers = origin.transaction.map { SIMD2($0.number, $0.coordinator) } ?? SIMD2(origin.slot.rawValue, origin.stamp.rawValue)
            self.shard = origin.transaction == nil ? shard : -1
            position = Int32(clamping: origin.position ?? -1)
        }

        fileprivate func with(position: Int32) -> ID {
            var other: ID = self
            other.position = position
            return other
        }
    }

    private let choice: CommandChoice
    private let mistakenKeys: KeyFilter?
    private let shardNumbers: [String: Int32]
    private var ids: Set<ID> = []
    private var missingNames: Set<CommandName>
    private var hasTransactionAcrossShards = false
    /// The shards with a chosen command, and those to which keys move.
    private(set) var shardsToReplay: Set<String> = []
    /// The keys of the chosen commands that no table precedes.
    private(set) var keysWithoutPast: Set<Key> = []
    /// Why some chosen commands can't be undone wholly.
    private(set) var shortfalls: [String] = []
    /// The stamps of the entries for which commands were chosen.
    private(set) var times: ClosedRange<UInt64>?
    /// How often the span has each command, whatever the other conditions are.
    private(set) var countsInSpan: [String: Int] = [:]

    init(_ choice: CommandChoice, in logs: [ShardLog], meanwhile: (ShardLog, Slot) throws -> Void) throws {
        self.choice = choice
        mistakenKeys = choice.span?.keys.keysMistakenForPatterns
        let shards: [String] = Set(logs.map(\.shard)).sorted()
        shardNumbers = Dictionary(uniqueKeysWithValues: zip(shards, 0...))
        missingNames = Set(choice.names)
        if let unknown = choice.span?.nodes.subtracting(logs.flatMap(\.nodeNames.values)).min() {
            throw ExitFailure.usage("the source knows no node \(unknown)")
        }
        let namesBySlot: [Slot: [CommandName]] = Dictionary(grouping: choice.names, by: \.slot)
        for log in logs { try log.forEachEntry(meanwhile: meanwhile) { try choose(in: $0, of: log, named: namesBySlot[$0.slot] ?? []) } }
        if let name = choice.names.first(where: missingNames.contains) {
            throw ExitFailure.configuration(
                "the source has no command \(name): name one as decree history prints it, or give a source with an older log")
        }
        if ids.isEmpty { shardsToReplay = [] } else { try findPartsWithoutPast(in: logs, meanwhile: meanwhile) }
    }

    func id(of origin: CommandOrigin, in shard: String) -> ID { ID(origin, inShard: shardNumbers[shard] ?? 0) }

    /// A batch that was applied at once, or whose shard has no positions, counts wholly if any of it is chosen.
    func contains(_ origin: CommandOrigin, in shard: String) -> Bool {
        let id: ID = id(of: origin, in: shard)
        return ids.contains(id) || ids.contains(id.with(position: origin.position == nil ? -2 : -1))
    }

    private mutating func choose(in row: SlottedEntry, of log: ShardLog, named names: [CommandName]) throws {
        guard case .command(let bytes) = row.entry.content else { return }
        if SessionCommand.isTransfer(bytes) {
            if case .transfer(let command)? = row.entry.command?.mutation, case .open = command.step { shardsToReplay.insert(log.shard) }
            return
        }
        guard !names.isEmpty || choice.span?.times.contains(row.entry.stamp.rawValue) == true, let entry = row.entry.command else { return }
        var origin = CommandOrigin(slot: row.slot, stamp: row.entry.stamp, of: entry)
        let node: String = log.nodeNames[NodeID(rawValue: entry.session.node)] ?? ""
        for command in entry.mutation.loggedCommands {
            let own: [CommandName] = names.filter {
                $0.isOf(log.shard, shardCount: shardNumbers.count) && ($0.position ?? command.position) == command.position
            }
            missingNames.subtract(own)
            guard try !own.isEmpty || isInSpan(command, from: node) else { continue }
            // The name of a whole entry also stands for the commands that only other shards have parts of.
            origin.position = own.contains { $0.position == nil } ? nil : command.position
            let id: ID = id(of: origin, in: log.shard)
            ids.insert(id)
            times.extend(to: row.entry.stamp.rawValue)
            if origin.position != nil { ids.insert(id.with(position: -2)) }
            shardsToReplay.insert(log.shard)
            if origin.transaction != nil { hasTransactionAcrossShards = true }
        }
    }

    private mutating func isInSpan(_ command: LoggedCommand, from node: String) throws -> Bool {
        guard let span = choice.span else { return false }
        let names: [String] = CommandChoice.Span.names(of: command)
        if let name = names.last { countsInSpan[name, default: 0] += 1 }
        if let mistakenKeys, let key = command.writtenKeys.first(where: mistakenKeys.matches) {
            throw KeyFilter.failure(ofKeyMistakenForPattern: key)
        }
        return (span.nodes.isEmpty || span.nodes.contains(node))
            && (span.commandNames.isEmpty || names.contains(where: span.commandNames.contains))
            && span.matchesKeys(of: command)
    }

    /// Reads the logs again, since a transaction may have been chosen for its part in a later one.
    private mutating func findPartsWithoutPast(in logs: [ShardLog], meanwhile: (ShardLog, Slot) throws -> Void) throws {
        var lackingShards: [TransactionID: Set<String>] = [:]
        for log in logs {
            let lastWithoutPast: Slot = log.first.snapshotSlot ?? Slot(.max)
            guard hasTransactionAcrossShards || log.parts[0].start < lastWithoutPast else { continue }
            try log.forEachEntry(meanwhile: meanwhile) { row in
                guard case .command(let bytes) = row.entry.content, row.slot <= lastWithoutPast || SessionCommand.isCommit(bytes),
                    let entry = row.entry.command
                else { return }
                var origin = CommandOrigin(slot: row.slot, stamp: row.entry.stamp, of: entry)
                if case .twoPhase(.commit(let id, let parts)) = entry.mutation, contains(origin, in: log.shard) {
                    lackingShards[id, default: Set(parts.map(\.shard))].remove(log.shard)
                    shardsToReplay.insert(log.shard)
                }
                for command in entry.mutation.loggedCommands {
                    origin.position = command.position
                    guard contains(origin, in: log.shard) else { continue }
                    keysWithoutPast.formUnion(command.writtenKeys)
                    if command.writes.contains(where: \.isFlush) {
                        shortfalls.append("no table tells which keys the flush at \(CommandName(shard: log.shard, origin)) has deleted")
                    }
                }
            }
        }
        let lacking: [String] = Set(lackingShards.values.joined()).sorted()
        guard !lacking.isEmpty else { return }
        shortfalls.append(
            "the log of \(NameList.text(lacking)) lacks its part of a chosen transaction, which is older or has not ended yet")
    }
}
