import DecreeCommands
import DecreePaxos
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeShardState

/// The `DECREE` command, whose subcommands administer the shards and the cluster's configuration.
enum DecreeCommands {
    static let containerCommand = CommandSpecification(
        container: "decree", .server, since: "7.2.0", "A container for Decree's own commands.", subcommands)

    private static let subcommands: [CommandSpecification] = [
        // Syntax: `DECREE CONFIG [text]`, where `text` is the content of a new cluster configuration file.
        CommandSpecification(
            "decree|config", arity: -2, .adminCommandFlags, .server, since: "7.2.0",
            "Returns the cluster file with which the node runs; with a text, takes that file."
        ) { arguments, _, gateway in
            guard arguments.count > 2 else { return .reply(.text(gateway.clusterFileText)) }
            guard arguments.count == 3 else { throw RequestError.syntax }
            return .administration(.nodeWide(.adoptClusterFile(text: arguments.text(2))))
        },
        // Syntax: `DECREE DECIDE shard transaction <COMMIT | ABORT>`.
        CommandSpecification(
            "decree|decide", arity: 5, .adminCommandFlags, .server, since: "7.2.0",
            "COMMITs or ABORTs a shard's part of a transaction whose other participant is lost for good."
        ) { arguments, _, _ in
            guard let id = TransactionID(arguments.text(3)), arguments.isWord(4, "COMMIT") || arguments.isWord(4, "ABORT") else {
                throw RequestError.syntax
            }
            return .administration(.forceTransactionDecision(shard: arguments.text(2), id, commits: arguments.isWord(4, "COMMIT")))
        },
        .makeHelpSubcommand("decree", .server),
        // Syntax: `DECREE LOG END shard`, or `DECREE LOG READ shard slot`.
        CommandSpecification(
            "decree|log", arity: -4, .adminCommandFlags, .server, since: "7.2.0", complexity: "O(N)",
            "Returns the END of a shard's log, asked of its leader; or READs chosen entries of this node's replica from a slot on."
        ) { arguments, _, _ in
            if arguments.isWord(2, "END"), arguments.count == 4 { return .administration(.findLastChosenSlot(shard: arguments.text(3))) }
            guard arguments.isWord(2, "READ"), arguments.count == 5 else { throw RequestError.syntax }
            let slot = try arguments.number(at: 4)
            guard slot > 0 else { throw RequestError.notAnInteger }
            return .administration(.readLog(shard: arguments.text(3), from: UInt64(slot)))
        },
        CommandSpecification(
            "decree|libraries", arity: 3, .adminCommandFlags, .server, since: "7.2.0",
            "Gives a shard that was added the function libraries of the others; asked again until OK."
        ) { arguments, _, _ in .administration(.copyFunctionLibraries(shard: arguments.text(2))) },
        // Syntax: `DECREE RECOVER <NOW | REPORT>`.
        CommandSpecification(
            "decree|recover", arity: 3, .adminCommandFlags, .server, since: "7.2.0",
            "Makes a cluster of this node alone, NOW, and REPORTs what may be missing; use decree recover."
        ) { arguments, _, _ in
            guard arguments.isWord(2, "NOW") || arguments.isWord(2, "REPORT") else { throw RequestError.syntax }
            return .administration(.nodeWide(arguments.isWord(2, "NOW") ? .restartAsSingleNodeCluster : .readRecoveryReport))
        },
        CommandSpecification(
            "decree|map", arity: -2, .adminCommandFlags, .server, since: "7.2.0",
            "Returns the cluster's map as JSON; decree apply changes it with CHECK, SET, TAKE and FINISH."
        ) { arguments, _, _ in .administration(.nodeWide(.clusterMapCommand((2..<arguments.count).map(arguments.text)))) },
        CommandSpecification(
            "decree|middle", arity: 3, .adminCommandFlags, .server, since: "7.2.0",
            "Returns the key that halves this node's replica of a shard by size."
        ) { arguments, _, _ in .administration(.nodeWide(.findMedianKey(shard: arguments.text(2)))) },
        CommandSpecification(
            "decree|members", arity: -4, .adminCommandFlags, .server, since: "7.2.0",
            "Changes which nodes have replicas of a shard; asked of the shard's leader, again until it is done."
        ) { arguments, _, _ in
            .administration(.setMembers(shard: arguments.text(2), nodes: (3..<arguments.count).map(arguments.text)))
        },
        CommandSpecification(
            "decree|relay", arity: 3, .adminCommandFlags + [.noMulti], .server, since: "7.2.0",
            "Turns this connection into a new one to the named node of the cluster."
        ) { arguments, _, gateway in
            guard let address = gateway.service.clientAddress(ofNode: arguments.text(2)) else {
                throw RequestError("ERR this node knows no node of that name")
            }
            return .relayConnection(to: address)
        },
        // Syntax: `DECREE REPLICA <ADD | WITNESS | REMOVE> shard`.
        CommandSpecification(
            "decree|replica", arity: 4, .adminCommandFlags, .server, since: "7.2.0",
            "ADDs an empty replica of a shard to this node, or a WITNESS, or REMOVEs one that its group does without."
        ) { arguments, _, _ in
            if arguments.isWord(2, "ADD") { return .administration(.addReplica(shard: arguments.text(3))) }
            if arguments.isWord(2, "WITNESS") { return .administration(.addReplica(shard: arguments.text(3), isWitness: true)) }
            guard arguments.isWord(2, "REMOVE") else { throw RequestError.syntax }
            return .administration(.removeReplica(shard: arguments.text(3)))
        },
        CommandSpecification(
            "decree|replace", arity: 4, .adminCommandFlags, .server, since: "7.2.0",
            "Gives a node's place in a shard's group to its newest life; asked of the shard's leader."
        ) { arguments, _, _ in .administration(.replaceMember(shard: arguments.text(2), node: arguments.text(3))) },
        CommandSpecification(
            "decree|resetclock", arity: 2, .adminCommandFlags, .server, since: "7.2.0", complexity: "O(N)",
            "Sets the time of each shard back that is ahead of the nodes' clocks. Keys keep their remaining TTLs."
        ) { _, _, _ in .administration(.resetShardClocks) },
        // Syntax: `DECREE SNAPSHOT shard`, `DECREE SNAPSHOT READ shard slot offset`, `DECREE SNAPSHOT CHECK shard slot`, or
        // `DECREE SNAPSHOT SAVED milliseconds-ago`.
        CommandSpecification(
            "decree|snapshot", arity: -3, .adminCommandFlags, .server, since: "7.2.0", complexity: "O(N)",
            "Makes a snapshot of a replica here: slot, bytes, hash; READs a piece of one; CHECKs one; or notes that a backup is SAVED."
        ) { arguments, _, _ in
            if arguments.count == 3 { return .administration(.makeSnapshot(shard: arguments.text(2))) }
            if arguments.isWord(2, "SAVED"), arguments.count == 4 {
                guard let age = UInt32(exactly: try arguments.number(at: 3) as Int64) else { throw RequestError.notAnInteger }
                return .administration(.nodeWide(.recordBackupRecoveryPoint(millisecondsAgo: age)))
            }
            if arguments.isWord(2, "CHECK"), arguments.count == 5 {
                guard let slot = UInt64(exactly: try arguments.number(at: 4) as Int64) else { throw RequestError.notAnInteger }
                return .administration(.verifySnapshot(shard: arguments.text(3), slot: slot))
            }
            guard arguments.isWord(2, "READ"), arguments.count == 6 else { throw RequestError.syntax }
            let slot = try arguments.number(at: 4)
            let offset = try arguments.number(at: 5)
            guard slot > 0, offset >= 0 else { throw RequestError.notAnInteger }
            return .administration(.readSnapshot(shard: arguments.text(3), slot: UInt64(slot), offset: UInt64(offset)))
        },
        CommandSpecification(
            "decree|calloff", arity: 3, .adminCommandFlags, .server, since: "7.2.0",
            "Ends the split that was to make a shard, unless its keys have moved; asked of its source's leader."
        ) { arguments, _, _ in .administration(.cancelSplit(shard: arguments.text(2))) },
        CommandSpecification(
            "decree|merge", arity: 3, .adminCommandFlags, .server, since: "7.2.0", complexity: "O(N)",
            "Moves a shard's keys into the one that the cluster file names; asked of its leader, again until OK."
        ) { arguments, _, _ in .administration(.mergeShardIntoTarget(shard: arguments.text(2))) },
        CommandSpecification(
            "decree|split", arity: 3, .adminCommandFlags, .server, since: "7.2.0", complexity: "O(N)",
            "Moves a shard's keys there from the one that the cluster file names; asked of that one's leader, again until OK."
        ) { arguments, _, _ in .administration(.moveKeysIntoNewShard(shard: arguments.text(2))) },
        CommandSpecification(
            "decree|status", arity: 2, .noscriptLoadingStale, .server, since: "7.2.0", "Returns the node's view of the cluster as JSON."
        ) { _, _, gateway in .asyncReply { reply in gateway.service.statusJSON { reply(.text($0)) } } },
        CommandSpecification(
            "decree|waits", arity: 2, .adminCommandFlags, .server, since: "7.2.0", complexity: "O(N)",
            "Lists the commands that wait at this node, oldest first: where, for what, and for how long."
        ) { _, _, gateway in .asyncReply { WaitingCommandsReport.buildReply(gateway, completion: $0) } },
        CommandSpecification(
            "decree|trust", arity: 4, .adminCommandFlags, .server, since: "7.2.0",
            "Of a shard's tables that differ, takes this node's for right; asked where status shows them."
        ) { arguments, _, _ in .administration(.declareTableAuthoritative(shard: arguments.text(2), node: arguments.text(3))) },
    ]
}

extension Reply {
    init(_ reply: AdministrationReply) {
        self =
            switch reply {
            case .done: .ok
            // The hash is sent as text: it is unsigned, and RESP's integers are signed.
            case .snapshot(let offer):
                .array([
                    .integer(Int64(offer.slot.rawValue)), .integer(Int64(offer.byteCount)), .text(String(offer.fileHash, radix: 16)),
                ])
            case .encodedResult(let bytes): .bulk(bytes)
            case .integerResult(let count): .integer(Int64(count))
            case .progressText(let text): .simple(text)
            case .notLeader: .error("NOTLEADER this node does not lead the shard")
            case .refused(let text): .error(text)
            }
    }
}
