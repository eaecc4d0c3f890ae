import ArgumentParser
import DecreeBackup
import DecreeClient
import DecreeClusterFile
import DecreeInspection
import Foundation

struct Verify: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Check every row and page of a backup, or of a node's files. The node may run.",
        discussion: """
            It prints a line for each file. It exits with 74 if something can't be checked, or is damaged or missing beyond what the \
            node can repair from its own files.
            """)

    @Argument(
        help: "A backup, - for its stream on standard input, a node's directory, or a replica's directory or file in it.",
        completion: .file())
    var path: String

    func run() throws {
        // Report a missing path with the same exit code as a damaged backup, since scripts that check backups expect a single code.
        guard path == StandardStream.path || access(path, F_OK) == 0 else { throw OutputFile.failure("read", path) }
        guard try ScratchDirectory.withBackup(at: path, isIntact) else { throw ExitCode(74) }
    }

    private func isIntact(_ root: String) throws -> Bool {
        let kind = try DataPath(root)
        let verification: DirectoryVerification
        switch kind {
        case .node(let directory): verification = try DirectoryVerification(of: directory, isReplica: false)
        case .replica(let directory): verification = try DirectoryVerification(of: directory, isReplica: true)
        default: return try BackupVerification.run(kind, at: root, shownAs: path == StandardStream.path ? "stream" : path)
        }
        for line in verification.lines { printNow(line) }
        printNow(verification.summary)
        return verification.isIntactOrRepairable
    }
}
