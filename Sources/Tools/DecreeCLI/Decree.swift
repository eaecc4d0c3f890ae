import ArgumentParser
import DecreeClusterFile
import DecreeNode
import DecreeStatus
import Foundation

@main
struct Decree: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "decree",
        abstract: "A durable, sharded, geo-replicated key-value store that speaks the Redis protocol.",
        discussion: "To see it work: decree demo",
        version: "decree \(Version.text)",
        subcommands: [
            Serve.self, Demo.self, Status.self, Apply.self, Balance.self, Replace.self, Recover.self, Trust.self, Backup.self, Restore.self,
            Import.self, Export.self, Verify.self, Inspect.self, SQL.self, Check.self, Health.self, Certificates.self, BenchCommand.self,
        ]
    )

    /// A command that fails prints the reason on one line, and exits with one of the codes of sysexits.h.
    static func main() async {
        ProcessSetup.endOnSignals()
        ProcessSetup.openStandardStreams()
        do {
            guard !ProcessSetup.arguments.isEmpty else {
                throw ExitFailure.usage("can't read the arguments: mount /proc, or unset LD_PRELOAD")
            }
            var command = try parseAsRoot(Array(ProcessSetup.arguments.dropFirst()))
            // Help needs no library.
            if !(command is Decree), type(of: command).configuration.commandName != "help" { try ProcessSetup.checkLibraries() }
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
        } catch let failure as ExitFailure {
            LineOutput.standardError.write(LogLine.of(failure))
            LineOutput.standardError.flush()
            Foundation.exit(failure.code)
        } catch {
            exit(withError: error)
        }
    }
}
