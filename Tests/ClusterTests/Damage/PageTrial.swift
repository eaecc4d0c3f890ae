import DecreeProcesses
import DecreeRESP
import DecreeRandomness
import Foundation
import Testing

/// Damages the leader's table in a copy of a specimen. Then it reads, writes and backs up in a random order, and compares with the model.
struct PageTrial {
    /// A trial may have several outcomes. Those whose text is in capitals fail it.
    enum Outcome: String, CaseIterable {
        case unnoticed = "the node has not met the damage"
        case intact = "the table was found sound"
        case madeAgain = "the table was made again"
        case salvagedWhole = "the node stopped, and a salvage saved all without a proof"
        case salvagedPart = "the node stopped, and a salvage named its losses"
        case backupRestored = "a backup was restored"
        case backupRefused = "a backup was refused"
        case wrongAnswer = "WRONG ANSWER"
        case badBackup = "BAD BACKUP"
        case spread = "SPREAD TO PEERS"
        case notHealed = "NOT HEALED"
        case needlessStop = "STOPPED ALTHOUGH A SALVAGE PROVES ALL"
        case badSalvage = "BAD ADVICE OR SALVAGE"
        case stuck = "STUCK OR CRASHED"
    }

    private enum Moment: CaseIterable { case stopped, killed, running }
    private enum Step: CaseIterable { case read, write, backUp }

    private(set) var outcomes: Set<Outcome> = []
    private(set) var story = "no damage"
    private let cluster: Cluster
    private let specimen: PageSpecimen
    private let damage: PageDamage?
    private var random: SplitMix64
    private var model = AnswerModel()

    private var victim: Cluster.Node { cluster.nodes[0] }
    private var ending: ChildProcess.ExitStatus? { cluster.process(victim)?.poll() }

    /// Consecutive seeds take the kinds of damage in turn. A trial without a seed has no damage, and so checks the model.
    init(_ specimen: PageSpecimen, in cluster: Cluster, seed: UInt64?) {
        self.cluster = cluster
        self.specimen = specimen
        damage = seed.map { PageDamage.allCases[Int($0 % UInt64(PageDamage.allCases.count))] }
        random = SplitMix64(seed: seed ?? 0)
    }

    mutating func run() {
        do {
            try start()
            for step in Step.allCases.shuffled(using: &random) where ending == nil { try take(step) }
            expectNone(try model.read(at: victim, of: cluster), else: .wrongAnswer)
            if specimen.nodeCount == 1 { try finishAlone() } else { try finishWithPeers() }
        } catch {
            fail(.stuck, "\(error)")
        }
        if let line = cluster.crashLines().first { fail(.stuck, line) }
    }

    private mutating func start() throws {
        let moments: [Moment] = damage == .olderFile ? [.killed, .running] : Moment.allCases
        let moment = moments[random.number(below: moments.count)]
        try cluster.script("cp -a \(specimen.directory)/\(moment == .stopped ? "stopped" : "killed")/* .", says: "")
        if moment == .running { try startNodes() }
        if let damage {
            let older = "\(specimen.directory)/older/\(PageSpecimen.table)"
            story = "\(moment), " + (try damage.apply(to: "\(cluster.directory)/\(PageSpecimen.table)", older: older, using: &random))
        }
        if moment != .running { try startNodes() }
    }

    private func startNodes() throws {
        try cluster.startAll()
        let isSettled = Deadline(60).wait(pollMilliseconds: 100) {
            ending != nil || cluster.status(victim)?.shard("shard1")?.role == "leader"
        }
        guard isSettled else { throw HarnessFailure(description: "it neither leads nor ends:\n\(cluster.lastLines(victim, 4))") }
    }

    /// Runs one step. It leaves most keys out of the node's caches, so that the next step also reads the file.
    private mutating func take(_ step: Step) throws {
        let keys = ModelKey.all.filter { _ in random.next() % 3 == 0 }
        switch step {
        case .read: expectNone(try model.read(keys, at: victim, of: cluster), else: .wrongAnswer)
        case .write:
            let wrong = model.write(keys, at: victim)
            expectNone(wrong, else: .wrongAnswer)
        case .backUp: try backUp()
        }
    }

    private mutating func backUp() throws {
        let out = cluster.directory + "/backup"
        let command = try ChildProcess(
            [DecreeExecutable.path, "backup", "--endpoint", "\(victim.client)", "--out", out], standardError: out + ".log")
        defer { command.killAndWait() }
        // If the only node has exited, the backup would keep waiting for it.
        let isOver = Deadline(120).wait { command.poll() != nil || specimen.nodeCount == 1 && ending != nil }
        guard isOver else { return fail(.stuck, "the backup does not end") }
        if case .signaled(let signal)? = command.poll() { return fail(.stuck, "the backup ends with signal \(signal)") }
        guard command.poll() == .exited(0) else { return note(.backupRefused) }
        let fresh = try PageSpecimen.cluster(nodeCount: 1)
        defer { _ = fresh.close() }
        let options = ["--from", out, "--config", fresh.configuration, "--node", "dc1", "--data", fresh.data(of: fresh.nodes[0])]
        let restore = try Program.run([DecreeExecutable.path, "restore"] + options, seconds: 120)
        guard restore.ending == .exited(0) else { return fail(.badBackup, restore.output) }
        try fresh.startAll()
        expectNone(try readAll(at: fresh.nodes[0], of: fresh), else: .badBackup)
        if !outcomes.contains(.badBackup) { note(.backupRestored) }
    }

    private mutating func finishWithPeers() throws {
        let isSettled = Deadline(60).wait(pollMilliseconds: 100) { ending != nil || cluster.status(victim)?.votesEverywhere == true }
        if !isSettled || ending != nil || cluster.terminate(victim) != .exited(0) {
            fail(.notHealed, cluster.lastLines(victim, 3))
            cluster.process(victim)?.killAndWait()
        } else {
            try noteRepair()
        }
        expectNone(try readAll(at: cluster.nodes[1], of: cluster), else: .spread)
        for peer in cluster.nodes.dropFirst() {
            let log = cluster.logText(of: peer)
            guard cluster.process(peer)?.poll() != nil || log.contains("it is made again") else { continue }
            fail(.spread, "\(peer.name) has given up its table:\n\(cluster.lastLines(peer, 3))")
        }
    }

    private mutating func finishAlone() throws {
        guard cluster.terminate(victim) != .exited(0) else { return try noteRepair() }
        let advice = cluster.lastLines(victim, 3)
        guard ending == .exited(74), let command = advice.firstMatch(of: /decree (restore --salvage .*--data (\S+).*)/) else {
            return fail(.badSalvage, "it ends with \(ending.map(String.init(describing:)) ?? "nothing"): \(advice)")
        }
        let (result, report) = try Program.run(["sh", "-c", "exec \"$0\" \(command.1)", DecreeExecutable.path], seconds: 120)
        guard result == .exited(65), report.contains("shard1: kept ") else { return fail(.badSalvage, report) }
        try cluster.start(victim, with: cluster.command(victim, data: String(command.2)))
        if report.contains("only the log has") { model.doubtAllWrites() }
        let wrong = try readAll(at: victim, of: cluster)
        guard ending == nil, Self.explains(report, wrong), damage == .olderFile || wrong.count < ModelKey.all.count / 3 else {
            return fail(.badSalvage, "\(Self.summary(wrong)), after:\n\(report)")
        }
        if wrong.isEmpty, !["MAY BE", "LOST", "may "].contains(where: report.contains) { return fail(.needlessStop, advice + report) }
        note(wrong.isEmpty ? .salvagedWhole : .salvagedPart)
    }

    private static func explains(_ report: String, _ wrong: AnswerModel.Mismatches) -> Bool {
        var unnamed = Set(wrong.keys.filter { !report.contains("the key '\($0)'") })
        if unnamed.remove(ModelKey.library.name) != nil, !report.contains("function libraries") { return false }
        let unnamedMax = report.matches(of: /each of (\d+) keys/).compactMap { Int($0.1) }.reduce(0, +)
        return unnamed.count <= unnamedMax || report.contains("VALUES MAY BE OUTDATED")
    }

    /// Records how the victim, which stopped cleanly, handled the damage. If it checked or rebuilt its table, the table must be intact.
    private mutating func noteRepair() throws {
        let log = cluster.logText(of: victim)
        let outcome: Outcome = log.contains("made again") ? .madeAgain : log.contains("is sound") ? .intact : .unnoticed
        note(outcome)
        guard outcome != .unnoticed else { return }
        let verdict = try Program.run([DecreeExecutable.path, "verify", cluster.data(of: victim)], seconds: 120)
        if verdict.ending != .exited(0) || verdict.output.contains("repairable") { fail(.notHealed, verdict.output) }
    }

    /// Reads all keys at an undamaged node, and returns the wrong answers. An exit of the node counts as one.
    private func readAll(at node: Cluster.Node, of cluster: Cluster) throws -> AnswerModel.Mismatches {
        let wrong = try model.read(at: node, of: cluster)
        return cluster.process(node)?.poll() == nil ? wrong : [node.name: "it ends: \(cluster.lastLines(node, 2))"]
    }

    private mutating func expectNone(_ wrong: AnswerModel.Mismatches, else outcome: Outcome) {
        if !wrong.isEmpty { fail(outcome, Self.summary(wrong)) }
    }

    private static func summary(_ wrong: AnswerModel.Mismatches) -> String {
        "\(wrong.count) keys, such as " + wrong.map { "\($0): \($1)" }.sorted().prefix(2).joined(separator: "; ")
    }

    private mutating func note(_ outcome: Outcome) { outcomes.insert(outcome) }

    private mutating func fail(_ outcome: Outcome, _ text: String) {
        if outcomes.insert(outcome).inserted { cluster.fail("\(outcome.rawValue): \(text)") }
    }
}
