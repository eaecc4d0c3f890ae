import DecreeBackup
import DecreeClient
import DecreeClusterFile
import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeSharding
import DecreeStorage

/// Searches the logs, without replaying them, for the commands that the user chose to undo. Some of these may have had no effect.
struct ChosenCommands {
    /// Identifies a command. All parts of a cross-shard transaction have the same ID.
    struct ID: Hashable {
        private let identifyingNumbers: SIMD2<UInt64>
        /// The shard's index, or -1 for a cross-shard transaction.
        private let shard: Int32
        /// The command's position in its entry. -1 stands for the whole entry, and -2 for some part of it.
        fileprivate var position: Int32

        fileprivate init(_ origin: CommandOrigin, inShard shard: Int32) {
            identifyingNumbers =
                origin.transaction.map { SIMD2($0.number, $0.coordinator) } ?? SIMD2(origin.slot.rawValue, origin.stamp.rawValue)
            self.shard = origin.transaction == nil ? shard : -1
            position = Int32(clamping: origin.position ?? -1)
        }

        fileprivate func with(position: Int32) -> ID {
            var other = self
            other.position = position
            return other
        }
    }

    /// Identifies the moment at which a shard starts to serve keys that moved from another shard.
    private struct KeyArrival: Hashable {
        let shard: UInt32
        let link: KeyTransfer.Link
        let attempt: UInt64
    }

    private let choice: CommandChoice
    private let keysMistakenForPatterns: KeyFilter?
    private let shardIndexByName: [String: Int32]
    private var ids: Set<ID> = []
    /// The commands to undo for which the log has only the resulting writes, and not the client's request.
    private var effectsOnlyIDs: Set<ID> = []
    /// For each arrival of moved keys in the logs, whether the receiving shard's replay starts before that arrival.
    private var isReplayedByArrival: [KeyArrival: Bool] = [:]
    private var namesNotFound: Set<CommandName>
    private var hasTransactionAcrossShards = false
    private var hasPartOfBatchAcrossShards = false
    /// The shards that have a command to undo, and the shards that receive keys in a split or a merge.
    private(set) var shardsToReplay: Set<String> = []
    /// The keys whose former values are unknown, because the command to undo is older than the oldest snapshot.
    private(set) var keysWithUnknownFormerValue: Set<Key> = []
    /// Why some chosen commands can't be undone completely.
    private(set) var incompleteReasons: [String] = []
    /// The range from the earliest to the latest timestamp of the commands to undo.
    private(set) var times: ClosedRange<UInt64>?
    /// The number of commands in the time span, by command name. The other filters are not applied.
    private(set) var commandCountsInSpan: [String: Int] = [:]

    /// Searches `logs` for the commands in `choice`. `now` is the cluster's time, read after the last entry of `logs` was written.
    init(_ choice: CommandChoice, in logs: [ShardLog], now: UInt64, meanwhile: (ShardLog, Slot) throws -> Void) throws {
        self.choice = choice
        keysMistakenForPatterns = choice.span?.keys.keysMistakenForPatterns
        let shards = Set(logs.map(\.shard)).sorted()
        shardIndexByName = Dictionary(uniqueKeysWithValues: zip(shards, 0...))
        namesNotFound = Set(choice.names)
        if let unknown = choice.span?.nodes.subtracting(logs.flatMap(\.nodeNames.values)).min() {
            throw ExitFailure.usage("the source knows no node \(unknown)")
        }
        let namesBySlot = Dictionary(grouping: choice.names, by: \.slot)
        for log in logs {
            var times = try PossibleWriteTimes(in: log, now: now)
            try log.forEachEntry(meanwhile: meanwhile) {
                try chooseCommands(in: $0, times.next($0), of: log, named: namesBySlot[$0.slot] ?? [])
            }
        }
        if let name = choice.names.first(where: namesNotFound.contains) {
            throw ExitFailure.configuration(
                "the source has no command \(name): name one as decree history prints it, or give a source with an older log")
        }
        if hasPartOfBatchAcrossShards { try widenToWholeBatches(in: logs, meanwhile: meanwhile) }
        if ids.isEmpty { shardsToReplay = [] } else { try findUnreplayableParts(in: logs, meanwhile: meanwhile) }
    }

    func id(of origin: CommandOrigin, in shard: String) -> ID { ID(origin, inShard: shardIndexByName[shard] ?? 0) }

    /// Whether the user chose to undo this command. Choosing one command of a batch chooses the whole batch if the batch was applied as a
    /// unit, or if the shard does not record positions within an entry.
    func contains(_ origin: CommandOrigin, in shard: String) -> Bool {
        let id = id(of: origin, in: shard)
        return ids.contains(id) || ids.contains(id.with(position: origin.position == nil ? -2 : -1))
    }

    /// The keys to restore when a flush is undone. The log does not list a flush's keys, so a time span selects every flush in it, and the
    /// key filter applies only here.
    var flushedKeys: KeyFilter { choice.span?.keys ?? .all }

    func hasOnlyEffects(_ id: ID) -> Bool { effectsOnlyIDs.contains(id) }

    /// Whether the receiving shard's replay starts before the keys of `departure` arrive. If not, the replay misses some of their writes.
    func isArrivalReplayed(_ departure: KeyTransfer, from shard: String) -> Bool {
        let link: KeyTransfer.Link = if case .mergeInto = departure.link { .mergeFrom(ShardID(name: shard).rawValue) } else { .first }
        return departure.receiver.flatMap { isReplayedByArrival[KeyArrival(shard: $0, link: link, attempt: departure.attempt)] } == true
    }

    private mutating func recordArrival(_ command: TransferCommand, in row: SlottedEntry, of log: ShardLog) {
        guard case .open(let attempt, _, _, _) = command.step else { return }
        shardsToReplay.insert(log.shard)
        // If an `open` step was retried, only its first log entry counts.
        let arrival = KeyArrival(shard: ShardID(name: log.shard).rawValue, link: command.link, attempt: attempt)
        guard isReplayedByArrival[arrival] == nil else { return }
        isReplayedByArrival[arrival] = row.slot > log.first.snapshotSlot ?? Slot(.max)
        let stamp = row.entry.stamp.rawValue
        guard case .mergeFrom(let source) = command.link, let span = choice.span, span.times.lowerBound <= stamp,
            !shardIndexByName.keys.contains(where: { ShardID(name: $0).rawValue == source })
        else { return }
        incompleteReasons.append(
            "the source lacks the log of a shard that was merged into \(log.shard): give --since \(TimeText.of(stamp + 1)), or the directory of decree backup --follow"
        )
    }

    private mutating func chooseCommands(
        in row: SlottedEntry, _ possibleTimes: ClosedRange<UInt64>, of log: ShardLog, named names: [CommandName]
    )
        throws
    {
        guard case .command(let bytes) = row.entry.content else { return }
        if SessionCommand.isTransfer(bytes) {
            if case .transfer(let command)? = row.entry.command?.mutation { recordArrival(command, in: row, of: log) }
            return
        }
        guard !names.isEmpty || choice.span?.times.overlaps(possibleTimes) == true, let entry = row.entry.command else { return }
        var origin = CommandOrigin(slot: row.slot, stamp: row.entry.stamp, of: entry)
        let node = log.nodeNames[NodeID(rawValue: entry.session.node)] ?? ""
        for command in entry.mutation.loggedCommands {
            let own: [CommandName] = names.filter {
                $0.isInShard(log.shard, shardCount: shardIndexByName.count) && ($0.position ?? command.position) == command.position
            }
            namesNotFound.subtract(own)
            guard try !own.isEmpty || isInSpan(command, from: node) else { continue }
            guard !own.isEmpty || possibleTimes.lowerBound == possibleTimes.upperBound else {
                throw ExitFailure.configuration(
                    "a clock was ahead, so no log has the time of \(CommandName(shard: log.shard, row.slot, position: command.position)): choose the commands by their names in decree history"
                )
            }
            // If the user named a whole entry, also choose those commands of the batch that write only to other shards.
            origin.position = own.contains { $0.position == nil } ? nil : command.position
            let id = id(of: origin, in: log.shard)
            ids.insert(id)
            if command.hasOnlyEffects { effectsOnlyIDs.insert(id) }
            times.extend(to: row.entry.stamp.rawValue)
            if origin.position != nil { ids.insert(id.with(position: -2)) }
            shardsToReplay.insert(log.shard)
            if origin.transaction != nil { hasTransactionAcrossShards = true }
            if origin.transaction != nil, origin.position != nil { hasPartOfBatchAcrossShards = true }
        }
    }

    private mutating func isInSpan(_ command: LoggedCommand, from node: String) throws -> Bool {
        guard let span = choice.span else { return false }
        let names = CommandChoice.Span.names(of: command)
        if let name = names.last { commandCountsInSpan[name, default: 0] += 1 }
        if let keysMistakenForPatterns, let key = command.writtenKeys.first(where: keysMistakenForPatterns.matches) {
            throw KeyFilter.failure(ofKeyMistakenForPattern: key)
        }
        return (span.nodes.isEmpty || span.nodes.contains(node))
            && (span.commandNames.isEmpty || names.contains(where: span.commandNames.contains))
            && span.matchesKeys(of: command)
    }

    /// Chooses a whole cross-shard batch if one of its shards can only undo its share as a unit. That applies to shards below feature level
    /// 7, which do not record the commands' positions.
    private mutating func widenToWholeBatches(in logs: [ShardLog], meanwhile: (ShardLog, Slot) throws -> Void) throws {
        for log in logs {
            try log.forEachEntry(meanwhile: meanwhile) { row in
                guard let entry = row.entry.command, let part = entry.mutation.prepareRequest?.transaction, !part.isBatch,
                    !part.writes.isEmpty
                else { return }
                let origin = CommandOrigin(slot: row.slot, stamp: row.entry.stamp, of: entry)
                if contains(origin, in: log.shard) { ids.insert(id(of: origin, in: log.shard)) }
            }
        }
    }

    /// Finds the commands to undo that can't be replayed. This needs a second pass, since a cross-shard transaction may have been chosen
    /// only when another shard's log was read.
    private mutating func findUnreplayableParts(in logs: [ShardLog], meanwhile: (ShardLog, Slot) throws -> Void) throws {
        var lackingShards: [TransactionID: Set<String>] = [:]
        for log in logs {
            let lastUnreplayableSlot = log.first.snapshotSlot ?? Slot(.max)
            guard hasTransactionAcrossShards || log.parts[0].start < lastUnreplayableSlot else { continue }
            try log.forEachEntry(meanwhile: meanwhile) { row in
                guard case .command(let bytes) = row.entry.content, row.slot <= lastUnreplayableSlot || SessionCommand.isCommit(bytes),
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
                    keysWithUnknownFormerValue.formUnion(command.writtenKeys)
                    if command.writes.contains(where: \.isFlush) {
                        incompleteReasons.append(
                            "no table shows which keys the flush at \(CommandName(shard: log.shard, origin)) has deleted")
                    }
                }
            }
        }
        let lacking = Set(lackingShards.values.joined()).sorted()
        guard !lacking.isEmpty else { return }
        incompleteReasons.append(
            "the log of \(NameList.text(lacking)) lacks its part of a chosen transaction, which is older or has not ended yet")
    }
}
