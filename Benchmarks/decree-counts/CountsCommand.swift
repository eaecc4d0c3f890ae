import ArgumentParser
import Foundation

@main
struct CountsCommand: ParsableCommand {
    enum Action: String, CaseIterable, ExpressibleByArgument { case check, update }

    static let configuration = CommandConfiguration(
        commandName: "decree-counts", abstract: "Counts what a command allocates, reads, writes and syncs.")

    @Argument(help: "Compare the counts with the thresholds, or make them the new thresholds.") var action: Action
    @Argument(help: "The file of thresholds.") var path: String

    func run() throws {
        var results = Results()
        let areas = [
            measureCore, measureWire, measureRequests, measureRouting, measureLedger, measureTable, measureCollections, measureScripts,
        ]
        for measure in areas { try measure(&results) }
        guard action == .check else { return try results.text.write(toFile: path, atomically: true, encoding: .utf8) }
        let differences = results.differences(from: try String(contentsOfFile: path, encoding: .utf8))
        guard !differences.isEmpty else { return print("all counts match \(path)") }
        for line in differences { print(line) }
        print("mend the cause, or run make bench-counts COUNTS=update and say why in the commit")
        throw ExitCode.failure
    }
}
