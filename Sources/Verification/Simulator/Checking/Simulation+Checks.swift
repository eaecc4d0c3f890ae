import DecreeCheckers
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding

/// The checks at the end of every run. Invariants that must always hold are checked where their events happen.
extension Simulation {
    /// The largest fraction by which a node's clock may have been slow in this run.
    var clockErrorPerMille: Int64 { clocksKeptBoundSince == .zero ? 20 : 310 }

    func check(beforeEach prepare: (_ ordinal: Int) -> Void) {
        for ordinal in cluster.shards.indices {
            prepare(ordinal)
            let shard = cluster.shards[ordinal].name
            let calls = CallChecks(calls(ofShard: ordinal), clocksAreRightUntil: clocksAreRightUntil)
            var problems = calls.answers { node($0).process?.number == $1 }
            if let problem = chosen[ordinal].problem { problems.append(problem) }
            if let problem = chosen[ordinal].copyProblem() { problems.append(problem) }
            for copy in chosen[ordinal].movedKeys() where copy.transfer.receiver == nil {
                let given: [MovedKeys] = chosen.indices.flatMap { source in
                    chosen[source].movedKeys().filter {
                        $0.isOriginal(in: cluster.shards[source].id, of: copy, in: cluster.shards[ordinal].id)
                    }
                }
                problems += given.compactMap(copy.problem(asCopyOf:))
            }
            problems += calls.effects(of: servers(ofShard: ordinal).flatMap { chosen[$0].effective() })
            problems += calls.localReads(
                stalenessMax: cluster.settings.stalenessMax + (options.scenario?.unseenTime ?? .zero) + clockSlip,
                clockErrorPerMille: clockErrorPerMille)
            problems += calls.linearizability()
            problems += expiryProblems(ofShard: ordinal)
            // Whole nodes have `JobWorkload` instead.
            if !options.isWholeNode {
                problems += queues[ordinal].problems(try? chosen[ordinal].reference(through: chosen[ordinal].lastSlot))
            }
            checkFilesAtEnd(ofShard: ordinal)
            for problem in problems { fail("\(problem) [\(shard)]") }
        }
        checkLevels()
    }

    /// Checks that no key with a TTL is left. Every TTL has run out since the last write, unless the group's clock was ahead at some point.
    private func expiryProblems(ofShard ordinal: Int) -> [String] {
        guard !options.changesMembers && !options.isWholeNode && clockSlip == .zero || clocksAreRightUntil == .distantFuture else {
            return []
        }
        guard !isRemoved(ordinal), let table = try? chosen[ordinal].reference(through: chosen[ordinal].lastSlot) else { return [] }
        let left = table.rows.rows.filter { $0.expiresAt != nil }.map { String(decoding: $0.key, as: UTF8.self) }
        return left.isEmpty ? [] : ["expiry: \(left.joined(separator: ", ")) has not been deleted"]
    }

    /// While a node still runs the last release, no entry may raise the feature level beyond it, because that node could not apply what
    /// follows. A node that is no member applies nothing of the shard.
    func levelProblem(_ entries: [SlottedEntry], shard ordinal: Int) -> String? {
        guard let old = nodes.first(where: { !$0.isUpgraded && isMember($0, shard: ordinal) }) else { return nil }
        for row in entries {
            if case .settings(let settings) = row.entry.content, settings.level > old.supportedLevel {
                return
                    "levels: slot \(row.slot) raises the level to \(settings.level), and \(old.id) runs release \(old.supportedLevel.release)"
            }
        }
        return nil
    }

    /// Checks that each entry fits into a message. A larger one would stall its shard.
    func sizeProblem(_ entries: [SlottedEntry]) -> String? {
        for row in entries {
            guard case .command(let bytes) = row.entry.content, bytes.count > limits.messageBytesMax else { continue }
            return "bounds: the entry of slot \(row.slot) has \(bytes.count) bytes, and a message carries \(limits.messageBytesMax)"
        }
        return nil
    }

    /// Checks that an outcome fits into a message, which is the only way for a node without a table to learn it. Skipped while replicas
    /// move, since a node may lose its table after the leader has checked.
    func sizeProblem(_ message: ServiceMessage, to receiver: NodeID, shard ordinal: Int) -> String? {
        guard case .outcome(_, _, let outcome) = message, plan?.hasMoves == false,
            outcome.byteCount > limits.messageBytesMax,
            isWitness(node(receiver), shard: ordinal) || !isMember(node(receiver), shard: ordinal)
        else { return nil }
        return "bounds: an outcome for \(receiver) has \(outcome.byteCount) bytes, and a message carries \(limits.messageBytesMax)"
    }

    private func checkLevels() {
        guard !nodes.contains(where: \.isOut) else { return }
        for node in nodes {
            for shard in node.process?.replicas ?? [] {
                let report = shard.server.report
                guard isMember(node, shard: shard.ordinal), report.featureLevel != .newest || report.slotWindowSize != limits.group.alpha
                else { continue }
                fail(
                    "levels: every node is upgraded, and \(shard.label) stays at level \(report.featureLevel), α \(report.slotWindowSize)"
                )
            }
        }
    }
}
