import ArgumentParser
import Foundation
import Operator

struct Verify: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Check every row and page of a node's files while the node is down.",
        discussion: "One line for each file that was looked at; ends with 74 where something is damaged or can't be checked.")

    @Argument(help: "A node's directory, or a replica's in it.", completion: .directory)
    var directory: String

    func run() throws {
        let verification = try DirectoryVerification(of: directory)
        for line in verification.lines { printNow(line) }
        printNow(verification.summary)
        if verification.damagedCount + verification.uncheckedCount > 0 { throw ExitCode(74) }
    }
}
