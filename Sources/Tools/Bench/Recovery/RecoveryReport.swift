import Foundation

/// Builds the text of the recovery benchmark's report: the verdict, the tables' titles and the legend.
struct RecoveryReport {
    /// Clearer column headings for some figures, by their names in JSON.
    static let headings: [String: String] = [
        "acknowledged": "checked writes", "failed": "failed writes", "sound after": "intact after", "never sound": "never intact",
    ]

    private let drivers: [any SystemDriver]
    /// The text beside each system's bars, by the system's name.
    private var labels: [String: String] = [:]
    private var report: FindingReport
    private var abortedTrialLines: [String] = []
    private var warnings: [String]

    init(options: Recovery, plan: RecoveryPlan, testbed: Testbed) throws {
        drivers = plan.drivers
        warnings = plan.omissionNotes
        let machine = Machine(testbed: testbed)
        for driver in drivers { labels[driver.name] = try machine.label(driver) }
        let scenarios = plan.scenarios
        let roundTrips = options.distance.map(Text.compactNumber).joined(separator: "/")
        let legend: [String] =
            [
                "checked writes: all that were acknowledged, also those of the fill and the probes. Each byte of a value is compared.",
                "lost writes: acknowledged, and gone. wrong values: stored, but never sent, or refused.",
                "failed writes: with an error or without a reply. A fault causes some, and they are not lost writes.",
            ] + scenarios.flatMap(Self.legend).distinct
        report = FindingReport(
            title: "Crash recovery", subtitle: Testbed.subtitle(rounds: options.rounds, isRemote: drivers.first?.remoteNodes != nil),
            sections: scenarios.map { Self.section($0, options) },
            notes: legend + testbed.notes + drivers.flatMap(Self.notes)
                + (roundTrips.isEmpty ? [] : ["A relay puts round trips of \(roundTrips) ms between the nodes."])
                + drivers.map { "\($0.name): \($0.guaranteeNote)" + ($0.isDurable ? " \($0.recovery)" : "") })
        let command = (["decree"] + CommandLine.arguments.dropFirst().map(Self.quoted)).joined(separator: " ")
        let place = try Self.remoteDescription(of: drivers[0]) ?? machine.description(drivers.filter(\.isDurable))
        report.origin = [place, "\(Date().ISO8601Format()): \(command)"]
    }

    private static func remoteDescription(of driver: any SystemDriver) -> String? {
        guard let decree = driver as? DecreeDriver, let nodes = decree.remoteNodes else { return nil }
        let versions = nodes.endpoints.indices.compactMap { decree.status($0)?.version }.distinct
        return "Decree \(Text.list(versions)), the cluster \(nodes.cluster) at \(Text.list(nodes.endpoints.map(\.description)))."
    }

    /// What a reader has to know about a program or a layout that the user has chosen.
    private static func notes(on driver: any SystemDriver) -> [String] {
        guard let decree = driver as? DecreeDriver else { return [] }
        let layout = decree.loadedShards.first.map { watched in
            "\(decree.name) has \(decree.endpoints.count) nodes, and keys in \(decree.loadedShards.count) shards. "
                + "A leader, a follower, an outage and the first write are those of \(watched.name)."
        }
        let commands = decree.remoteNodes.map { _ in "The times include those of the commands that kill and start a node." }
        return [decree.name == "Decree" ? nil : "\(decree.name) is \(decree.program).", layout, commands].compactMap(\.self)
    }

    var isEmpty: Bool { report.findings.isEmpty }

    /// Adds a trial's result, and returns a progress line. A system that does not recover fails the benchmark, but other results are kept.
    mutating func add(_ result: Result<Measurement, any Error>, of trial: RecoveryPlan.Trial) -> String {
        let system = trial.driver.name
        var measured = (try? result.get()) ?? Measurement([Figure("unfinished runs", 1, allowed: 0...0)])
        measured.setup = Finding.Setup(label: labels[system] ?? system, keys: trial.keys, isControl: !trial.driver.isDurable)
        report.add(measured, "\(trial.scenario)", system, size: trial.scenario.restartsAll ? trial.keys : nil, round: trial.round)
        if let warning = measured.warning { warnings.append("\(system) (\(trial.scenario), round \(trial.round)): \(warning)") }
        if case .failure(let error) = result {
            abortedTrialLines.append("\(system) did not finish the scenario \(trial.scenario), and its writes are not checked: \(error)")
            return "not finished: \(error)"
        }
        if trial.scenario == .damage { return "\(measured.variant): \(Self.damageSummary(in: measured.figures))" }
        let first = measured.figures[0]
        return "\(first.name) \(first.unit.text(first.value)); \(Self.lossSummary(in: measured.figures))"
    }

    /// The report of the trials so far.
    var current: FindingReport {
        var current = report
        current.heading = abortedTrialLines + drivers.flatMap(verdicts) + warnings
        let figures = RecoveryFigures(report: report)
        current.charts = [figures.chart, figures.phaseChart].filter { !$0.panels.isEmpty }
        return current
    }

    private func verdicts(on driver: any SystemDriver) -> [String] {
        let findings = report.findings.filter { $0.system == driver.name }
        let figures = findings.flatMap(\.figures)
        var lines: [String] = []
        if !findings.figures("acknowledged").isEmpty {
            let remark =
                findings.figures("lost writes").allSatisfy(\.isAllowed)
                ? " (as it has to: it syncs once a second)" : " (but it has to lose some in each cut: do not trust this power cut)"
            lines.append("\(driver.name): \(Self.lossSummary(in: figures))" + (driver.isDurable ? "" : remark))
        }
        let damaged = findings.figures("wrong answers").count
        if damaged > 0 { lines.append("\(driver.name), \(damaged) damaged files: \(Self.damageSummary(in: figures))") }
        return lines
    }

    /// Quotes `word` for a shell, if necessary.
    private static func quoted(_ word: String) -> String {
        word.wholeMatch(of: /[\w.,:=\/-]+/) != nil
            ? word : "'" + word.unicodeScalars.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
    }

    private static func damageSummary(in figures: [Figure]) -> String {
        ["wrong answers", "refused reads", "exits", "never sound"].map { name in
            "\(headings[name] ?? name) \(figures.filter { $0.name == name }.summary ?? "0")"
        }.joined(separator: ", ")
    }

    private static func lossSummary(in figures: [Figure]) -> String {
        func sum(_ name: String) -> String { figures.filter { $0.name == name }.summary ?? "0" }
        return "\(sum("lost writes")) of \(sum("acknowledged")) acknowledged writes lost, \(sum("wrong values")) wrong"
    }

    private static func legend(_ scenario: Recovery.Scenario) -> [String] {
        let outage = "outage: the longest time between two acknowledged writes; 0 if below 20 ms."
        let latency = "longest latency: of a write that succeeded. It includes waits for a server's own timeout, by default 7 s in etcd."
        let follower: [String] = [
            outage, "current after: from the node's start until it has what the leader had 20 ms and a round trip earlier.",
            "undisturbed: the rate of writes before the kill. share meanwhile: the part of that rate while the node catches up.",
            "memory, received: the peak memory of that node, and the bytes that its peers have sent it.",
        ]
        return switch scenario {
        case .all: ["one node: the time that a single killed node needs to restart and catch up."]
        case .power: [SyncedTree.limitationsNote]
        case .leader, .frozen: [outage, "at its return: the outage when the former leader comes back.", latency]
        case .follower: follower
        case .wiped:
            follower + ["replaced after: until the node is current and a full member. Decree lets it vote only once it is current."]
        case .damage:
            [
                "wrong answers: keys for which the damaged server gave a value that nobody wrote or, once current, an older one or none.",
                "refused reads: keys for which it gave an error or no reply, once current. exits: runs in which it ended by itself.",
                "replaced: runs in which it ended or did not serve, so that the benchmark emptied its directory and replaced it.",
                "intact after: from its start until it is current and answers each key correctly. never intact: not within --repair-seconds.",
                "left on disk: runs after which the file still has the damage. blind: no file has the value in plain bytes.",
            ]
        case .kills: [outage]
        case .rolling: [outage, latency]
        }
    }

    private static func section(_ scenario: Recovery.Scenario, _ options: Recovery) -> FindingReport.Section {
        let openLoop = "under an open loop of \(Text.number(options.rate)) writes a second from \(options.clients) clients of all nodes"
        let (title, note): (String, String) =
            switch scenario {
            case .all:
                ("Everything killed", "From the restart of all nodes to the first write and read; then one node until it is current.")
            case .power: ("Power cut", "All nodes are killed under full load, and restart with only what they had synced.")
            case .leader: ("Leader killed", "kill -9 \(openLoop).")
            case .frozen: ("Leader frozen", "SIGSTOP for at least 4 s \(openLoop). Like a dead machine, it closes no connection.")
            case .follower: ("Follower away", "It misses \(Text.number(options.missed)) writes, and restarts under full load.")
            case .wiped: ("Follower that has lost its disk", "It restarts with an empty directory under full load, and is replaced.")
            case .damage: ("Damaged file", "A follower, or the only server, is stopped. It restarts with one file damaged at a value.")
            case .kills: ("Random kills", "kill -9 of random nodes for \(Text.seconds(options.killSeconds)) of full load.")
            case .rolling: ("Rolling restart", "One node after the other gets SIGTERM and restarts, \(openLoop).")
            }
        let size = scenario.restartsAll ? "" : ", \(Text.number(options.keys)) keys"
        let variantTitle = scenario.restartsAll ? "keys" : scenario == .damage ? "damage" : ""
        var section = FindingReport.Section("\(scenario)", title + size, note: note, variantTitle: variantTitle)
        section.headings = headings
        section.headings["writes"] = scenario == .kills ? "write rate" : "writes at --rate"
        return section
    }
}
