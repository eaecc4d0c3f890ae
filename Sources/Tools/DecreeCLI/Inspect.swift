import ArgumentParser
import DecreeClusterFile
import DecreeInspection
import DecreeNode
import DecreeSharding
import Foundation

struct Inspect: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show the promise, the log and the table of a replica, whether its node is up or down.",
        discussion: "If something that it shows is damaged or missing, it shows the rest and exits with 74.")

    @Argument(help: "A replica's directory, or a node's with all its replicas.", completion: .directory)
    var directory: String

    func run() throws {
        let reports = try Inspection.reports(of: directory)
        let text = PrintableText.lines(reports.compactMap(\.text).joined(separator: "\n"))
        try OutputFile.write(Array(text.utf8), to: STDOUT_FILENO, named: "standard output")
        var failures = reports.flatMap(\.failures)
        guard let last = failures.popLast() else { return }
        for failure in failures { LineOutput.standardError.write("decree: \(failure)") }
        throw last
    }
}
