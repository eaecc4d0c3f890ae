import ArgumentParser
import DecreeBackup
import DecreeClient
import DecreeInspection
import Foundation

struct Verify: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Check every row and page of a backup, or of a node's files. The node may run.",
        discussion: "It prints a line for each file, and exits with 74 if something is damaged, is missing or can't be checked.")

    @Argument(help: "A backup, - for its stream on standard input, a node's directory, or a replica's in it.", completion: .file())
    var path: String

    func run() throws {
        if BackupVerification.isBackup(path) {
            guard try BackupVerification.run(path) else { throw ExitCode(74) }
            return
        }
        let verification = try DirectoryVerification(of: path)
        for line in verification.lines { printNow(line) }
        printNow(verification.summary)
        if verification.damagedCount + verification.uncheckedCount > 0 { throw ExitCode(74) }
    }
}
