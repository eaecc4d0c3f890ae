import ArgumentParser
import DecreeBench
import DecreeClusterFile
import DecreeOverview
import Foundation

@main struct OverviewCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "decree-overview",
        abstract: "Measure all figures of the manual: throughput, latency and recovery beside other stores, shards, and operations.",
        discussion: """
            Runs compare, recovery, wan and cluster of decree bench, and prints the command of each part. If a part loses a key or a \
            write, the docs do not get it, and the command fails.
            """)

    @Option(help: ArgumentHelp("The decree program to measure.", valueName: "path"))
    var program: String

    @Option(help: ArgumentHelp("Where the servers' temporary data goes. Choose the disk that you want to measure.", valueName: "dir"))
    var directory: String = "."

    @OptionGroup var overview: Overview
    @OptionGroup var output: ReportOptions

    func run() throws {
        try output.check()
        let (program, folder) = (URL(fileURLWithPath: program).path, URL(fileURLWithPath: directory).path)
        let report = try output.savingProgress { save in
            try Testbed(program: program, directory: folder, say: printProgress, save: save).run(overview.run)
        }
        for line in report.text { print(line) }
        try output.write(json: report.json, html: report.html)
        guard report.failures.isEmpty else { throw ExitFailure.unavailable("out of bounds: " + report.failures.joined(separator: "; ")) }
    }
}
