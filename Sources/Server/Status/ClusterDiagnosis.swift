import DecreeSharding

/// Finds what is wrong with a cluster. Each cause is reported once, however many shards it affects.
package struct ClusterDiagnosis {
    /// A symptom of one replica or shard. Equal symptoms in several shards have the same cause, and are reported once.
    private enum Symptom: Hashable {
        case bootstrapping(awaited: [String])
        case cannotBootstrap(String)
        case restoredFromDifferentBackups
        case noLeader
        case divergedHistories(nodes: [[String]])
        case diskFull
        case hungDisks(nodes: [String])
        case tablesDisagree(nodes: [String])
        case olderCopy(node: Int, String)
        case unusedReplica(node: Int)
        case lostReplica(node: Int)
        case blockedByOtherProgram(node: Int, String, stopsShard: Bool)
        case longReader(node: Int, String)
        case stuckTable(node: Int, stopsShard: Bool)
        case fetchingSnapshot(node: Int, isLed: Bool)
        case checkingTable(node: Int, progress: String?, stopsShard: Bool)
        case stoppedByDamage(node: Int, reason: String)
        case noIntactTable
        case awaitingKeyRange
        /// `stage` is the stage of the move, as the source's leader reports it.
        case unservedKeys(source: String, stage: String?)
    }

    private let status: ClusterStatus
    /// The distinct symptoms, in the order in which they were found.
    private var symptoms: [Symptom] = []
    private var shardsBySymptom: [Symptom: [String]] = [:]
    package private(set) var shardsWithoutMajority: [String] = []
    /// The lost voters of the shards in `shardsWithoutMajority`.
    private var missingVoters: Set<String> = []
    /// Whether the replicas of some shard have diverged. Their nodes then refuse each other, so differing maps are not reported separately.
    private var hasTwoHistories: Bool = false

    private static let waitingShardsMax: Int = 3
    /// How long a new shard normally waits to learn its key range. It waits for the map, and up to a second for the other shards.
    private static let usualRangeWaitMilliseconds: Int = 3000

    package init(_ status: ClusterStatus) {
        self.status = status
        for (ordinal, name) in status.shardNames.enumerated() { collectSymptoms(name, status.row(ordinal)) }
    }

    /// All findings, most severe first. `downSince` has the time at which each unreachable node stopped answering. Without it, every node
    /// without a status counts as down.
    package func findings(downSince: [String: String]?) -> [ClusterFinding] {
        let silent = status.nodes.filter { $0.status == nil }.map { finding(ofSilent: $0, downSince) }
        return (silent + symptoms.map(finding) + nonSymptomFindings).worstFirst.prependingRootCause(lostMajorityFinding)
    }

    /// The findings for `decree status`, without what it prints itself: unreachable nodes, differing tables and rolled-back directories.
    package var findingsForStatusCommand: [ClusterFinding] {
        let shown: [Symptom] = symptoms.filter {
            switch $0 {
            case .tablesDisagree, .olderCopy: false
            default: true
            }
        }
        return (shown.map(finding) + nonSymptomFindings).worstFirst.prependingRootCause(lostMajorityFinding)
    }

    private var nonSymptomFindings: [ClusterFinding] {
        if hasTwoHistories { return [] }
        return status.nodes.flatMap(findings) + status.mapChangeFindings(hasMajorities: shardsWithoutMajority.isEmpty)
            + stuckTransactionFindings
            + status.clockFindings + status.snapshotSpaceFindings + status.lagFindings + LeadershipFindings(status).all
    }

    // MARK: Shards

    private mutating func collectSymptoms(_ name: String, _ row: ClusterStatus) {
        func recordSymptom(_ symptom: Symptom) {
            if shardsBySymptom[symptom] == nil { symptoms.append(symptom) }
            shardsBySymptom[symptom, default: []].append(name)
        }
        let all: [(node: Int, replica: StatusDocument.Shard)] = row.nodes.enumerated().compactMap { index, node in
            node.status?.shards.first.flatMap { $0.hasReplica ? (index, $0) : nil }
        }
        let nodesGroupedByHistory = row.nodesGroupedByHistory(of: name)
        guard nodesGroupedByHistory.count < 2 else {
            hasTwoHistories = true
            return recordSymptom(.divergedHistories(nodes: nodesGroupedByHistory))
        }
        let leader = all.first { $0.replica.role == "leader" }?.replica
        // The shard may have a leader that did not answer this status request. Count it if another replica follows it and reaches it.
        let isLed: Bool =
            leader != nil
            || all.contains { node, replica in
                row.nodes[node].status?.peers.contains { $0.node == replica.leader && $0.path != "down" && !row.hasAnswered($0.node) }
                    ?? false
            }
        let voters = all.map(\.replica).max { $0.configuration < $1.configuration }?.voters ?? row.shardsOfNewestMap.first?.nodes ?? []
        // Don't count a replica that is checking its table as absent, since it comes back by itself.
        let checking = row.nodes.filter { $0.status?.shards.first?.isCheckingTable == true }.map(\.name)
        let absent: [String] = voters.filter {
            !checking.contains($0) && !["leader", "follower"].contains(row.replica(of: name, on: $0)?.role)
        }
        let hung = voters.filter { !absent.contains($0) && row.replica(of: name, on: $0)?.isDiskHung == true }
        let isStalled = all.contains { $0.replica.stall != nil }
        // Don't report a lost majority if all voters are closed for damage. They report the damage, and there is nothing to recover from.
        let hasOnlyStoppedVoters = !voters.isEmpty && voters.allSatisfy { row.replica(of: name, on: $0)?.stoppedByDamage != nil }
        let isLost = !isLed && !hasOnlyStoppedVoters && !absent.isEmpty && absent.count * 2 >= voters.count
        if leader == nil, let waiting = all.first(where: { $0.replica.role == "unborn" }), !isLost || absent.count == voters.count {
            let differs = all.contains { $0.replica.role == "unborn" && $0.replica.chosenUpTo != waiting.replica.chosenUpTo }
            let strangers = voters.filter { row.replica(of: name, on: $0)?.role == "stranger" }
            let isHalfLost = !strangers.isEmpty && strangers.count * 2 >= voters.count && row.nodes.allSatisfy { $0.status != nil }
            let blocker = all.lazy.compactMap(\.replica.bootstrapObstacle).first
            if let reason = blocker ?? (isHalfLost ? NoticeText.lostFoundingMembersText(strangers) : nil) {
                return recordSymptom(.cannotBootstrap(reason))
            }
            recordSymptom(differs ? .restoredFromDifferentBackups : .bootstrapping(awaited: waiting.replica.waitingFor))
        } else if isLost {
            shardsWithoutMajority.append(name)
            missingVoters.formUnion(absent)
        } else if !hung.isEmpty, (hung.count + absent.count) * 2 >= voters.count {
            recordSymptom(.hungDisks(nodes: hung))
        } else if !isLed, absent.isEmpty, checking.isEmpty, Self.allAwaitSnapshots(all.map(\.replica)) {
            return recordSymptom(.noIntactTable)
        } else if !isLed, !isStalled, checking.isEmpty, !hasOnlyStoppedVoters {
            recordSymptom(.noLeader)
        }
        for (index, node) in row.nodes.enumerated() where node.status?.shards.first?.hasReplica == false {
            if let reason = node.status?.shards.first?.stoppedByDamage {
                recordSymptom(.stoppedByDamage(node: index, reason: reason))
            } else if node.status?.shards.first?.isCheckingTable == true {
                recordSymptom(.checkingTable(node: index, progress: node.status?.shards.first?.checkProgress, stopsShard: !isLed))
            } else if leader?.voters.contains(node.name) == true {
                recordSymptom(.lostReplica(node: index))
            }
        }
        if leader?.rangeWaitMilliseconds ?? 0 > Self.usualRangeWaitMilliseconds {
            recordSymptom(.awaitingKeyRange)
        } else if let source = leader?.awaitsKeysFrom {
            let moves = status.leader(of: source).flatMap { status.replica(of: source, on: $0)?.keyMoves }
            recordSymptom(.unservedKeys(source: source, stage: moves?.first { $0.shard == name }?.stage))
        }
        if leader?.hasRoom == false { recordSymptom(.diskFull) }
        if let dispute = row.dispute(in: name) { recordSymptom(.tablesDisagree(nodes: dispute.tables.map(\.node))) }
        for (node, replica) in all {
            if let stall = replica.stall {
                recordSymptom(.blockedByOtherProgram(node: node, stall, stopsShard: !isLed || replica.role == "leader"))
            }
            if let reader = replica.longReader, replica.stall == nil { recordSymptom(.longReader(node: node, reader)) }
            if replica.isTableStuck { recordSymptom(.stuckTable(node: node, stopsShard: !isLed || replica.role == "leader")) }
            // Skip the advice to replace a replica if the majority is lost, since a replacement needs one.
            guard !isLost else { continue }
            if let text = replica.olderCopy {
                recordSymptom(.olderCopy(node: node, text))
            } else if replica.role == "stranger" {
                recordSymptom(row.isMember(row.nodes[node].name, name) ? .lostReplica(node: node) : .unusedReplica(node: node))
            } else if leader?.hasLostMember(on: row.nodes[node].name, to: replica) == true {
                recordSymptom(.lostReplica(node: node))
            } else if replica.fetching != nil, all.allSatisfy({ $0.replica.snapshotLacks == nil }) {
                recordSymptom(.fetchingSnapshot(node: node, isLed: isLed))
            }
        }
    }

    private var lostMajorityFinding: ClusterFinding? {
        guard !shardsWithoutMajority.isEmpty else { return nil }
        let nodes = status.nodes.filter { missingVoters.contains($0.name) }
        let down = nodes.filter { $0.status == nil }.map(\.name)
        let empty = nodes.filter { $0.status != nil }.map(\.name)
        let causes: [String?] = [
            down.isEmpty ? nil : "\(NameList.text(down)) \(down.count == 1 ? "does" : "do") not answer",
            empty.isEmpty ? nil : "\(NameList.text(empty)) \(empty.count == 1 ? "has lost its" : "have lost their") replicas",
        ]
        let count = shardsWithoutMajority.count
        let total = status.shardNames.count
        let effect: String =
            count == 1
            ? "\(shardsWithoutMajority[0]) has no leader: its commands wait"
            : "\(count) of \(total) shards have no leader, and their commands wait: \(NameList.text(shardsWithoutMajority))"
        let survivor = status.nodes.first { $0.status != nil && !missingVoters.contains($0.name) }?.client ?? "HOST:PORT"
        return ClusterFinding(
            weight: .failure, text: "\(causes.compactMap(\.self).joined(separator: ", and ")), so \(effect).",
            advice: "More than half of a shard's nodes have to run with their directories, and to reach each other. "
                + "If they are lost for good, run decree recover --endpoint \(survivor)."
                + (empty.isEmpty ? "" : " But replicas that were set aside may have later writes: see docs/damage.md first."))
    }

    private func finding(of symptom: Symptom) -> ClusterFinding {
        let names = NameList.text(shardsBySymptom[symptom] ?? [])
        let isOne = shardsBySymptom[symptom]?.count == 1
        let (has, its, replica): (String, String, String) = isOne ? ("has", "its", "replica") : ("have", "their", "replicas")
        func verb(_ word: String) -> String { isOne ? word + (word == "do" ? "es" : "s") : word }
        func name(_ node: Int) -> String { Self.name(of: status.nodes[node]) }
        let (weight, text, advice): (ClusterFinding.Weight, String, String) =
            switch symptom {
            case .bootstrapping(let awaited):
                (
                    .failure,
                    "\(names) \(verb("do")) not serve yet: \(isOne ? "it waits" : "they wait") for \(awaited.joined(separator: ", ")).",
                    "Start all nodes: a new cluster begins once they have reached each other."
                )
            case .cannotBootstrap(let reason):
                (
                    .failure, "\(names) can't begin: \(reason).",
                    Self.rebootstrapAdvice(isOfAll: shardsBySymptom[symptom]?.count == status.shardNames.count)
                )
            case .restoredFromDifferentBackups:
                (
                    .failure, "\(names) can't begin: \(its) nodes were not all restored from the same backup.",
                    "Stop the nodes, and restore the same backup into a new directory for each. Keep the present ones until the cluster serves."
                )
            case .noIntactTable:
                (
                    .failure, "\(names) \(has) no sound table: each replica waits for a snapshot from another.",
                    "Restore a backup, or stop all nodes and run decree restore --salvage with a --from for each node's directory, "
                        + "--config and --out. The damaged tables are still there."
                )
            case .unservedKeys(let source, "handingOver"):
                (
                    .failure,
                    "\(names) \(verb("do")) not serve the keys that \(source) has handed over: the move is stuck, and their commands fail.",
                    "The leaders of both need to reach each other, and free disk space. The move then goes on by itself."
                )
            case .unservedKeys(let source, "handedOver"), .unservedKeys(let source, StatusDocument.KeyMove.finished):
                (
                    .failure,
                    "\(names) \(verb("wait")) for keys that \(source) gave away earlier, and will not send again: \(its) replicas were lost.",
                    "If a lost directory still exists, start its node with it. Otherwise restore a backup."
                )
            case .unservedKeys(let source, _):
                (
                    .failure, "\(names) \(verb("wait")) for keys that \(source) neither serves nor sends, so their commands fail.",
                    "Bring \(source) back if it is down. If either has lost all its replicas, start their nodes with the lost directories, "
                        + "or restore a backup."
                )
            case .awaitingKeyRange:
                (
                    .failure, "\(names) \(has) begun empty, and \(verb("serve")) nothing yet: \(its) commands wait.",
                    "If \(its) nodes have started without their directories, mount those, or restore a backup; decree replace --empty gives "
                        + "the keys up. Otherwise the map needs a leader, and so does each shard to which \(its) keys have moved, "
                        + "and the cluster file of \(its) leader needs every split and merge."
                )
            case .noLeader:
                (
                    .failure, "\(names) \(has) no leader: \(its) commands wait.",
                    "More than half of \(its) nodes have to reach each other, and one with keys must not be too far behind the witnesses."
                )
            case .divergedHistories(let nodes):
                (
                    .failure,
                    "\(names): \(nodes.map { NameList.text($0) }.joined(separator: " on one side, and ")) on the other, are two clusters.",
                    "One was restored, was recovered or began empty, and each may have writes that the other lacks (\(keyCountsText(of: nodes))). "
                        + "Stop the side that you give up, move its directories away, and keep them. "
                        + "Start its nodes with --join and the client address of a node that stays, and run decree replace for each."
                )
            case .diskFull:
                (
                    .failure, "\(names) \(verb("refuse")) writes: the disk of \(its) leader has no room, and no other node can take over.",
                    "Make room on the disks of \(its) nodes."
                )
            case .hungDisks(let nodes):
                (
                    .failure, "\(names) can't write: \(its) majority needs the hung disk of \(nodes.joined(separator: " or ")).",
                    "More than half of \(its) nodes have to run with a disk that works."
                )
            case .tablesDisagree(let nodes):
                (
                    .warning, "\(names): the tables of \(nodes.joined(separator: " and ")) differ, and no majority has the same.",
                    "Start the other nodes, or run decree trust --node with the name of the node whose table is right."
                )
            case .olderCopy(let node, let text):
                (
                    .warning, "\(name(node)), \(names): \(isOne ? "this" : "these") \(replica) \(verb("do")) not vote.",
                    "What to do: \(text)."
                )
            case .unusedReplica(let node):
                (
                    .warning, "\(name(node)) has \(isOne ? "a " : "")\(replica) of \(names) that the group does not use.",
                    "Run decree apply: it makes a replica a member if the cluster file says so, and removes it otherwise."
                )
            case .lostReplica(let node):
                (
                    .warning, "\(name(node)) has lost its \(replica) of \(names), which \(verb("do")) not vote any more.",
                    status.replacementAdvice(for: status.nodes[node])
                )
            case .blockedByOtherProgram(let node, let cause, let stopsShard):
                (
                    stopsShard ? .failure : .warning, "\(name(node)) can't write \(names): \(cause).",
                    "End that query, or leave its shell. The replica then goes on by itself."
                )
            case .longReader(let node, let cause):
                (
                    .warning, "\(name(node)), \(names): \(cause).",
                    "End that query, or leave its pager. The file grows with each write until then, and shrinks afterwards."
                )
            case .stoppedByDamage(let node, let reason):
                (
                    .failure, "\(name(node)) has stopped its damaged \(replica) of \(names).",
                    "If other nodes serve it, run decree replace --endpoint HOST:PORT --node \(status.nodes[node].name). Otherwise stop that node first. \(reason)"
                )
            case .checkingTable(let node, StatusDocument.Start.unopenedText?, let stopsShard):
                (
                    stopsShard ? .failure : .warning, "\(name(node)) has yet to open its \(replica) of \(names).",
                    "Wait: it has just started."
                )
            case .checkingTable(let node, let progress, let stopsShard):
                (
                    stopsShard ? .failure : .warning, "\(name(node)) checks its \(replica) of \(names)\(progress.map { ": \($0)" } ?? "").",
                    progress?.hasPrefix("it waits") == true
                        ? "Remove that cause. The node goes on by itself."
                        : "Wait for the check. It runs once after an upgrade, and when a file is damaged: its log then names the damage."
                )
            case .stuckTable(let node, let stopsShard):
                (
                    stopsShard ? .failure : .warning,
                    "\(name(node)), \(names): \(isOne ? "the table is" : "the tables are") stuck, and commands wait.",
                    "A very large command or the disk holds it up: see CLIENT LIST, and afterwards SLOWLOG GET. If it lasts, restart that node."
                )
            case .fetchingSnapshot(let node, let isLed):
                (
                    .passing,
                    "\(name(node)), \(names): \(isOne ? status.replicaLines(status.nodes[node], names)[0] : "they fetch snapshots").",
                    isLed
                        ? "Nothing: a replica takes part once it has caught up."
                        : "If no bytes arrive while all nodes run, none has a current table: see \"Saving the only copy\" in docs/damage.md."
                )
            }
        return ClusterFinding(weight: weight, text: text, advice: advice)
    }

    private static func rebootstrapAdvice(isOfAll: Bool) -> String {
        let otherwise: String =
            isOfAll
            ? "stop all nodes, move the data directory of each away, and start them with one cluster file, or restore a backup on all"
            : "call the split off, if it has not ended: see docs/shards.md. If it has, or there is none, restore a backup"
        return "If a lost directory still exists, start its node with it: it may have keys that no other has. Otherwise \(otherwise)."
    }

    private static func allAwaitSnapshots(_ replicas: [StatusDocument.Shard]) -> Bool {
        let withKeys = replicas.filter(\.hasKeys)
        return !withKeys.isEmpty && withKeys.allSatisfy { $0.fetching != nil }
    }

    private func keyCountsText(of sides: [[String]]) -> String {
        sides.map { side in
            let replicas = status.nodes.filter { side.contains($0.name) }.flatMap { $0.status?.shards ?? [] }
            let counts = Dictionary(replicas.map { ($0.name, $0.keyCount ?? 0) }, uniquingKeysWith: max)
            return "keys on \(NameList.text(side)): \(counts.values.reduce(0, &+))"
        }.joined(separator: "; ")
    }

    /// Findings about transactions that wait for a decision. Only the first `waitingShardsMax` shards are described in detail.
    private var stuckTransactionFindings: [ClusterFinding] {
        let leaders: [StatusDocument.Shard] = status.nodes.flatMap { $0.status?.shards ?? [] }.filter {
            $0.role == "leader" && $0.undecided?.first?.ageSeconds ?? 0 >= 2
        }
        let rest = leaders.dropFirst(Self.waitingShardsMax).map(\.name)
        let more = ClusterFinding(
            weight: .failure, text: "Transactions wait in \(NameList.text(rest)) too.", advice: "decree status --json lists them.")
        return leaders.prefix(Self.waitingShardsMax).compactMap { shard in
            guard let all = shard.undecided, let oldest = all.first else { return nil }
            let awaited = Set<String>(all.flatMap { $0.waitingFor.isEmpty ? $0.participants : $0.waitingFor }).subtracting([shard.name]
            )
            let names = awaited.sorted().joined(separator: ", ")
            let count = shard.undecidedCount ?? all.count
            let keys = all.flatMap(\.keys).prefix(8).joined(separator: ", ")
            let locks = keys.isEmpty ? "" : ", with locks on \(keys)"
            return ClusterFinding(
                weight: .failure,
                text:
                    "\(shard.name): \(count == 1 ? "a transaction waits" : "\(count) transactions wait") for \(names), for \(oldest.ageSeconds) s\(locks).",
                advice: "Bring \(names) back. If it is lost for good, send DECREE DECIDE \(shard.name) \(oldest.id) COMMIT, or ABORT: "
                    + "see \"A transaction that waits\" in docs/running.md.")
        } + (rest.isEmpty ? [] : [more])
    }

    // MARK: Nodes

    private static func name(of node: ClusterStatus.Answer) -> String { "\(node.datacenter) (\(node.name))" }

    private func finding(ofSilent node: ClusterStatus.Answer, _ downSince: [String: String]?) -> ClusterFinding {
        let name = Self.name(of: node)
        let reason = node.error ?? "no answer"
        guard downSince == nil || downSince?[node.name] != nil else {
            return ClusterFinding(
                weight: .warning, text: "\(name) runs, but its page can't be read from here: \(reason).",
                advice: "Give each node http: HOST:PORT in the cluster file, and let the nodes reach these ports.")
        }
        return ClusterFinding(
            weight: .warning, text: "\(name) does not answer\(downSince?[node.name].map { " since \($0)" } ?? ""): \(reason).",
            advice: "Start it again if it is down. If it runs, look at the network between the datacenters.")
    }

    private func findings(of node: ClusterStatus.Answer) -> [ClusterFinding] {
        guard let document = node.status else { return [] }
        var findings = document.certificate?.findings(of: node.name) ?? []
        if document.shards.contains(where: { $0.hasRoom == false }) {
            findings.append(
                ClusterFinding(
                    weight: .warning, text: "The disk of \(Self.name(of: node)) has less room than its reserve.",
                    advice: "Free space there. Deletes are still accepted; writes resume once there is space."))
        }
        if let disk = ClusterFinding.slowDisk(of: Self.name(of: node), document) { findings.append(disk) }
        if let clients = ClusterFinding.nearClientLimit(at: Self.name(of: node), document) { findings.append(clients) }
        for peer in document.peers where status.hasAnswered(peer.node) {
            let way = status.text(peer)
            guard way.contains(", no ") || peer.path == "down" else { continue }
            findings.append(
                ClusterFinding(
                    weight: .warning, text: "Not everything passes between \(Self.name(of: node)) and its peer: \(way).",
                    advice: advice(forLinkTo: peer, from: document)))
        }
        return findings
    }

    private func advice(forLinkTo peer: StatusDocument.Peer, from document: StatusDocument) -> String {
        let other = status.nodes.first { $0.name == peer.node }?.status
        if case let refusals = [document, other].compactMap({ $0?.releaseRefusal }), refusals.count == 1 { return "\(refusals[0])." }
        if peer.path == "down", document.transport.dropped["foreignCluster", default: 0] > 0 {
            return
                "They may have other shards in their files. A new node needs those of DECREE CONFIG, including its added: line, or --join."
        }
        return "The nodes can't tell why. Check that the peer port is open for UDP and TCP, in both directions. "
            + "If it is, the network may drop large packets: try ping -M do -s 1472, and lower the MTU if that fails."
    }
}

extension [ClusterFinding] {
    fileprivate func prependingRootCause(_ cause: ClusterFinding?) -> [ClusterFinding] { (cause.map { [$0] } ?? []) + self }
}
