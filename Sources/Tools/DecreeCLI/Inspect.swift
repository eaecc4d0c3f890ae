import ArgumentParser
import DecreeClient
import DecreeClusterFile
import DecreeInspection
import DecreeNode
import Foundation

struct Inspect: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show the promise, the log and the table of a replica, whether its node is up or down.",
        discussion: "If a replica can't be read, it shows the others and exits with 74.")

    @Argument(help: "A replica's directory, or a node's with all its replicas.", completion: .directory)
    var directory: String

    func run() throws {
        let texts = try Inspection.texts(of: directory)
        StandardOutput.write(lines: texts.compactMap { try? $0.get() }.joined(separator: "\n"))
        var failures = texts.compactMap { text -> ExitFailure? in if case .failure(let failure) = text { failure } else { nil } }
        guard let last = failures.popLast() else { return }
        for failure in failures { LineOutput.standardError.write("decree: \(failure)") }
        throw last
    }
}
