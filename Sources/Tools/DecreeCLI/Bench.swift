import DecreeSharding
import ArgumentParser
import DecreeBench
import DecreeClient
import DecreeClusterFile
import DecreeProcesses
import Foundation
import Synchronization

struct BenchCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench",
        abstract: "Put load on any RESP server, and measure what it does.",
        discussion: """
            Against Decree, Redis or Valkey alike: decree bench run --endpoint 127.0.0.1:7001 --clients 64 --mix ycsb-b
            """,
        subcommands: [
            BenchRun.self, BenchCompare.self, BenchRecovery.self, BenchWan.self, BenchCluster.self, BenchEcho.self,
        ],
        defaultSubcommand: BenchRun.self)
}

struct BenchRun: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Load a running server, in a closed loop (each client waits for its replies) or at a fixed rate.",
        discussion: """
            With --rate, latency is counted from when an operation should have been sent: a server that stalls is charged for all operations that \
            had to wait meanwhile.
            """)

    @OptionGroup var load: LoadOptions
    @OptionGroup var output: ReportOptions
    @OptionGroup var encryption: TLSOptions

    @Flag(help: "First write each key once.")
    var fill = false

    func run() throws {
        try mappingToExitFailure {
            var settings = try load.settings()
            try output.check()
            let relays = encryption.tls == nil ? [] : try settings.endpoints.map { try TLSRelay(encryption.access(endpoint: "\($0)")) }
            defer { withExtendedLifetime(relays) {} }
            for (index, relay) in relays.enumerated() { settings.endpoints[index].relayPath = relay.path }
            let (outcome, interruption) = try output.savingProgress { _ in try measure(settings) }
            let report = LoadReport(title: "decree bench", settings: settings, result: outcome.result)
            StandardOutput.write(lines: report.text)
            try output.write(json: report.json, html: report.html)
            if let interruption { raise(interruption) }
            if let failure = report.failure { throw BenchFailure(failure) }
        }
    }

    /// Runs the load, and returns its results. A signal ends it early; the results so far are then returned with that signal's number.
    private func measure(_ settings: LoadSettings) throws -> (LoadOutcome, interruption: Int32?) {
        try Server.check(settings.endpoints)
        if fill {
            let seconds = try settings.preloadSettings().runPreload(say: printProgress).result.seconds
            printProgress("filled \(counted(settings.keys.count, "key")) in \(Text.seconds(seconds))")
        }
        let control = LoadControl()
        let interruption = Mutex<Int32?>(nil)
        let signals = WatchedSignals([SIGINT, SIGTERM]) { number in
            // After this signal, the load still waits for outstanding replies. Let a second signal end the program immediately.
            DefaultSignals.restore(number)
            interruption.withLock { $0 = number }
            control.stop()
        }
        defer { signals.release() }
        let outcome = try LoadLoop(settings, control: control) { printProgress(LoadReport.progressLine($0)) }.run()
        return (outcome, interruption.withLock { $0 })
    }
}

struct BenchEcho: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "echo",
        abstract: "Answer OK to every command, doing nothing, to measure the load generator itself.",
        shouldDisplay: false)

    @Option(help: "The port on 127.0.0.1.")
    var port = 7999

    func run() throws {
        try mappingToExitFailure { try EchoServer(port: port).run() }
    }
}

/// Runs `body`, and converts its errors to the one-line `ExitFailure` that all commands use: wrong usage, unavailable service or I/O.
func mappingToExitFailure<Value>(_ body: () throws -> Value) throws -> Value {
    do {
        return try body()
    } catch let failure as BenchFailure {
        throw failure.isUsageError ? ExitFailure.usage(failure.description) : .unavailable(failure.description)
    } catch let error as CocoaError {
        throw ExitFailure.inputOutput("\(error.filePath ?? "a file"): \(error.localizedDescription)")
    }
}
