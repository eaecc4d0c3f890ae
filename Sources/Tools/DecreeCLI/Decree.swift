import ArgumentParser
import DecreeClient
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
            Import.self, Export.self, Verify.self, Inspect.self, SQL.self, History.self, UndoCommand.self, Check.self, Health.self,
            Certificates.self,
            BenchCommand.self,
        ]
    )

    /// A command that fails prints the reason on one line, and exits with one of the codes of sysexits.h.
    static func main() async {
        ProcessSetup.installDefaultSignalHandlers()
        ProcessSetup.openStandardStreams()
        do {
            guard !ProcessSetup.arguments.isEmpty else {
                throw ExitFailure.usage("can't read the arguments: mount /proc, or unset LD_PRELOAD")
            }
            var command = try parseCommand(Array(ProcessSetup.arguments.dropFirst()))
            // Skip the checks of threads and libraries when only help is printed.
            if !(command is Decree), type(of: command).configuration.commandName != "help" {
                ProcessSetup.requireThreads()
                try ProcessSetup.checkLibraries()
            }
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
            // A server's output is a log and not a result, so a failure to write it does not fail the command.
            if let failure = StandardOutput.failure, !(command is Serve || command is Demo) { throw failure }
        } catch let failure as ExitFailure {
            exitProcess(with: failure)
        } catch {
            guard !(error is ExitCode), exitCode(for: error) == .validationFailure else { exit(withError: error) }
            exitProcess(with: .usage(usageLine(for: error)))
        }
    }

    /// Parses `serve` without the other commands, whose setup would delay each restart. Help and errors come from the whole parser.
    private static func parseCommand(_ arguments: [String]) throws -> any ParsableCommand {
        if arguments.first == "serve", let serve = try? Serve.parseAsRoot(Array(arguments.dropFirst())) as? Serve { return serve }
        return try parseAsRoot(arguments)
    }

    private static func exitProcess(with failure: ExitFailure) -> Never {
        LineOutput.standardError.write(LogLine.of(failure))
        LineOutput.standardError.flush()
        Foundation.exit(failure.code)
    }

    private static func usageLine(for error: any Error) -> String {
        var cause = message(for: error).split(whereSeparator: \.isWhitespace).joined(separator: " ")
        // Do not quote the unexpected argument: it may be the second half of an unquoted password.
        if ProcessSetup.arguments.contains(where: { $0.hasPrefix("--password") }), cause.lowercased().contains("unexpected argument") {
            cause = "Unexpected argument: put a password with blanks in quotes"
        }
        if let command = CommandGuess.command(like: ProcessSetup.arguments.dropFirst(), under: Decree.self) {
            return "there is no such command: did you mean \(command)? (see decree --help)"
        }
        let help = fullMessage(for: error).firstMatch(of: /See '(decree[a-z ]* --help)'/)?.1 ?? "decree --help"
        return "\(cause) (see \(help))"
    }
}
