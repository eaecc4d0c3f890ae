import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

/// Damages a copy of a specimen, runs every tool on it, and starts the node twice. Each must either return the acknowledged data, or fail
/// with the cause and with advice, which the trial then follows.
struct DamageTrial {
    let cluster: Cluster
    let specimen: Specimen
    /// The specimen's folder.
    let folder: String
    let damage: FileDamage

    private var victim: Cluster.Node { cluster.nodes[cluster.nodes.count - 1] }
    private var isAlone: Bool { cluster.nodes.count == 1 }
    private var isBackup: Bool { ["plain", "followed"].contains(folder) }
    private var target: String { isBackup ? "\(cluster.directory)/\(folder)" : cluster.data(of: victim) }

    /// Whether this is damage that one node's files can't reveal: docs/damage.md, "What can't be known".
    private var mayGoUnnoticed: Bool {
        switch (damage.path.split(separator: "/").dropFirst().last, damage.kind) {
        case (nil, .older): !isBackup
        case ("ledger.sqlite-wal", .older), ("ledger.sqlite-wal", .empty): true
        default: false
        }
    }

    /// Whether the damage is in a column that SQLite uses as a search key.
    private var isInSearchKey: Bool { "\(damage)".contains(/table-.*(key_values\.(id|key)|element_rows\.(collection|place))$/) }

    func run() throws {
        try layOut()
        let verdict = try decree("verify", target)
        cluster.expect(!isInSearchKey || verdict.output.contains(/DAMAGED|NEEDS PEER|repairable/), "verify misses a hidden row")
        if folder != "followed" { expectRows(try decree("sql", target, Specimen.query), mayBeOlder: mayGoUnnoticed) }
        // A restore does not repair. But if the node could repair the damage, a salvage must recover all the data.
        let isRepairable: Bool = verdict.isDone && verdict.output.contains("that the node repairs by itself")
        let isRestored = try restore(isRepairable: isRepairable)
        cluster.expect(isRestored || isRepairable || !verdict.isDone, "verify passes what restore refuses: \(verdict.output)")
        guard !isBackup else { return }
        try startTwice(isVerified: verdict.isDone)
        try recover()
    }

    private func layOut() throws {
        for node in cluster.nodes { cluster.process(node)?.killAndWait() }
        let source = "\(specimen.directory)/\(folder)"
        try cluster.script("rm -rf dc?; cp -a \(source)\(isBackup ? "" : "/*") .", says: "")
        try damage.apply(in: target, older: "\(specimen.directory)/older/\(isBackup ? folder : victim.name)")
    }

    // MARK: Tools

    /// Runs a tool, and expects either success or one of the exit codes for a handled error.
    private func decree(_ words: String..., and more: [String] = []) throws -> (isDone: Bool, output: String) {
        let (ending, output) = try Program.run([DecreeExecutable.path] + words + more, seconds: 120)
        cluster.expect([0, 69, 74, 78].contains { ending == .exited($0) }, "decree \(words[0]) ends with \(ending): \(output)")
        return (ending == .exited(0), output)
    }

    private func namesCause(_ output: String) -> Bool {
        let shard = damage.path.prefix { $0 != "/" }
        return output.contains(isBackup ? target : "\(target)/\(shard)") || output.contains(" of \(shard)")
    }

    private func expectCause(in output: String) { cluster.expect(namesCause(output), "no cause: \(output)") }

    private func expectRows(_ answer: (isDone: Bool, output: String), mayBeOlder: Bool, from source: String = "sql") {
        // A killed follower may not have recorded that its last write was chosen. `sql` then fails, but must still print all rows.
        let isOnlyUnconfirmed = folder == "killed" && answer.output.contains("may not have chosen") && !namesCause(answer.output)
        guard answer.isDone || isOnlyUnconfirmed else { return expectCause(in: answer.output) }
        let rows = answer.output.split(separator: "\n").filter { $0.contains("|") }.map { $0 + "\n" }.joined()
        cluster.expect(rows == Specimen.rows || mayBeOlder, "\(source) has other rows: \(answer.output.replacing(/v{9,}/, with: "v…"))")
    }

    /// Returns false if the restore refuses the damage.
    private func restore(isRepairable: Bool) throws -> Bool {
        let out = cluster.directory + "/restored"
        let sources = (isBackup ? [target] : cluster.nodes.map(cluster.data)).flatMap { ["--from", $0] }
        let options = sources + ["--config", cluster.configuration, "--out", out]
        let first = try decree("restore", and: options)
        // A truncated continuous backup looks like an earlier copy of it, and the restore reports up to what time it has writes.
        var mayBeOlder = mayGoUnnoticed && isAlone || folder == "followed" && damage.kind != .bit && first.output.contains("before 2")
        if !first.isDone {
            expectCause(in: first.output)
            guard first.output.contains("--salvage") else {
                cluster.expect(!isRepairable, "no salvage is advised: \(first.output)")
                return false
            }
            cluster.expect(isAlone, "two sound replicas are not enough: \(first.output)")
            let second = try decree("restore", "--salvage", "--allow-missing-writes", and: options)
            let isShardLost = second.output.contains("KEYS ARE LOST")
            cluster.expect(second.isDone && (isShardLost || second.output.contains("WRITES MAY BE MISSING")), "salvage: \(second.output)")
            let isTableGone = !damage.path.contains("ledger") && [.missing, .empty, .older].contains(damage.kind)
            cluster.expect(!isShardLost || isTableGone || "\(damage)".contains("key_transfers"), "a shard is given up: \(second.output)")
            let rows = try decree("sql", out, Specimen.query).output
            cluster.expect(isShardLost || rows.contains("a:ttl|kept"), "a salvage drops a sound key: \(second.output)")
            cluster.expect(
                rows.contains(damage.path.hasPrefix("a") ? "b:last|3" : "a:last|3"), "the sound shard goes back: \(second.output)")
            mayBeOlder = !isAllLeft && !isRepairable
        }
        expectRows(try decree("sql", out, Specimen.query), mayBeOlder: mayBeOlder, from: "the restore")
        let users = (try? String(contentsOfFile: out + "/users.json", encoding: .utf8)) ?? ""
        cluster.expect(users.contains("second") || mayBeOlder || losesUsers, "the restore lacks a user: \(first.output)")
        return first.isDone
    }

    /// Whether table and log still have every write.
    private var isAllLeft: Bool {
        guard damage.path.hasSuffix("ledger.sqlite") else { return false }
        if case .value(let table, _) = damage.kind { return table != "log_rows" }
        return folder == "stopped"
    }

    /// Whether the damage loses the users, which a single node keeps only in this folder.
    private var losesUsers: Bool { damage.path == "cluster.map" }

    /// Runs `decree recover` on the victim, as if the other nodes were lost before it could heal.
    private func recover() throws {
        if !isAlone {
            try layOut()
            try cluster.start(victim)
        }
        cluster.expect(Deadline(60).wait { cluster.status(victim) != nil || hasEnded }, "it neither starts nor ends")
        guard !hasEnded else { return }
        if damage.path.hasSuffix("users.json"), damage.kind == .missing {
            let login = try RESPClient.ask(victim.client, ["AUTH", "second", "two"])
            cluster.expect(login == .ok, "it has only the users of its file until the map answers: \(login)")
        }
        let command = try ChildProcess(
            [DecreeExecutable.path, "recover", "--endpoint", "\(victim.client)", "--lost", "dc1,dc2"],
            standardError: cluster.directory + "/recover.log")
        defer { command.killAndWait() }
        cluster.expect(Deadline(120).wait { command.poll() != nil || hasEnded }, "recover does not end")
        guard command.poll() == .exited(0) else { return }
        cluster.expect(!isAlone, "a single node is recovered")
        expectRows((true, awaitRows() ?? "none"), mayBeOlder: mayGoUnnoticed, from: "the recovered node")
    }

    // MARK: Starts

    /// Whether the victim has exited, or has stopped the damaged shard.
    private var hasEnded: Bool { cluster.process(victim)?.poll() != nil || stopReason != nil }

    private var stopReason: String? { cluster.status(victim)?.shards.lazy.compactMap(\.stoppedByDamage).first }

    private var refusal: String { stopReason ?? cluster.lastLines(victim, 1) }

    /// Waits until the victim serves, and returns its rows. Nil if it exits or stops the shard instead.
    private func awaitRows() -> String? {
        var rows: String?
        let isSettled = Deadline(60).wait {
            rows = Specimen.rows(at: victim, withUsers: !losesUsers)
            return rows != nil || hasEnded
        }
        cluster.expect(isSettled, "it neither serves nor ends:\n\(cluster.lastLines(victim, 6))")
        return rows
    }

    private func startTwice(isVerified: Bool) throws {
        let files = cluster.databases(of: victim)
        for node in cluster.nodes.dropLast() { try cluster.start(node) }
        if try !start(), refusal.contains("beneath a newer -wal") {
            cluster.expect(FileManager.default.fileExists(atPath: "\(target)/\(damage.path)-wal"), "a refused table is checkpointed")
        }
        if try !start() {
            let reason = refusal
            if stopReason != nil { cluster.insist("GET", damage.path.hasPrefix("a") ? "b:last" : "a:last", at: cluster.nodes.count - 1) }
            cluster.process(victim)?.killAndWait()
            expectCause(in: reason)
            cluster.expect(!isVerified, "verify passes what a start refuses: \(reason)")
            cluster.expect(Set(files).isSubset(of: cluster.databases(of: victim)), "a start that refuses has deleted some of \(files)")
            guard try follow(reason) else { return }
        }
        guard !isAlone else { return }
        // Only an older copy needs an operator.
        let votes = try Deadline(120).wait {
            if hasEnded { _ = try start() }
            guard let status = cluster.status(victim), let map = status.map?.replica else { return false }
            let older = status.shards.filter { $0.olderCopy != nil }.map(\.name) + (map.olderCopy == nil ? [] : ["cluster.map/replica"])
            if let name = older.first {
                cluster.kill([victim])
                rename("\(target)/\(name)", "\(cluster.directory)/kept.\(UUID())")
            }
            return status.votesEverywhere
        }
        cluster.expect(votes, "it does not vote again:\n\(cluster.lastLines(victim, 6))")
    }

    /// Starts the victim, and returns whether it serves. Like a supervisor, restarts it once if it exits after discarding its table.
    private func start(mayRetry: Bool = true) throws -> Bool {
        cluster.process(victim)?.killAndWait()
        try cluster.start(victim)
        guard let rows = awaitRows() else {
            return try mayRetry && cluster.lastLines(victim, 3).contains(" critical ") && start(mayRetry: false)
        }
        expectRows((true, rows), mayBeOlder: mayGoUnnoticed && isAlone, from: "a start")
        return true
    }

    /// Follows the advice of a refused start. Returns whether the victim then serves all keys.
    private func follow(_ advice: String) throws -> Bool {
        if advice.contains("rename it") {
            rename("\(target)/\(damage.path)", "\(target)/\(damage.path).damaged")
            cluster.expect(try start(), "the advice does not help: \(advice)")
            return true
        }
        cluster.expect(isAlone && advice.contains("restore a backup"), "no way out: \(advice)")
        guard let mark = advice.firstMatch(of: /delete (\S+)$/)?.1 else { return false }
        unlink(String(mark))
        try cluster.start(victim)
        cluster.expect(awaitRows()?.contains(":last|3") == true, "the other shard is not served after: \(advice)")
        return false
    }
}
