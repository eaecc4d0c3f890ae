import ArgumentParser
import DecreeBench
import DecreeClusterFile
import Foundation

/// The load of a measurement: what is sent, by how many clients, and to which servers.
struct LoadOptions: ParsableArguments {
    @Option(help: ArgumentHelp("A server; give several to spread the clients over them.", valueName: "host:port"))
    var endpoint: [String] = ["127.0.0.1:7001"]

    @Option(help: "The number of connections.")
    var clients = 64

    @Option(help: "Operations that a client has in flight at once.")
    var pipeline = 1

    @Option(help: ArgumentHelp("Send this many operations a second, without waiting for replies (an open loop).", valueName: "per-second"))
    var rate: Double?

    @Option(help: "How many keys there are.")
    var keys = 100_000

    @Option(help: "Bytes of a key.", transform: OptionValue.byteCount)
    var keySize = 16

    @Option(help: "Bytes of a value.", transform: OptionValue.byteCount)
    var valueSize = 256

    @Option(help: "How keys are chosen: uniform, or zipfian (a few hot keys).")
    var distribution = KeySpace.Distribution.uniform

    @Option(help: "set, get, ycsb-a, ycsb-b, ycsb-c, ycsb-f, or the percentage of reads.")
    var mix = "set"

    @Option(
        help: ArgumentHelp("The first letters of the keys, which decide their shards: ab, or with weights a:9,b:1.", valueName: "prefixes"))
    var prefixes = "a"

    @Flag(help: "Send READONLY first: reads from the server's own data.")
    var readonly = false

    @Option(help: ArgumentHelp("Redis: WAIT for this many replicas after each SET, as one operation.", valueName: "replicas"))
    var wait = 0

    @Option(
        help: ArgumentHelp("How long the load runs before it is measured.", valueName: "seconds"), transform: TimeOption.seconds)
    var warmUp = 2.0

    @Option(help: "How long the load is measured.", transform: TimeOption.seconds)
    var seconds = 10.0

    @Option(
        help: ArgumentHelp("An operation that takes longer has failed.", valueName: "seconds"), transform: TimeOption.seconds)
    var timeout = 10.0

    @Option(help: "The random seed. The same one gives the same keys in the same order.")
    var seed: UInt64 = 1

    func settings() throws -> LoadSettings {
        let endpoints = try endpoint.flatMap { $0.split(separator: ",") }.map(Endpoint.init)
        let keys = try KeySpace(
            count: keys, size: keySize, prefixes: KeySpace.prefixes(prefixes), distribution: distribution)
        var settings = LoadSettings(endpoints: endpoints, keys: keys)
        settings.clients = clients
        settings.pipeline = pipeline
        settings.rate = rate
        settings.valueSize = valueSize
        settings.mix = try Mix(mix)
        settings.isReadOnly = readonly
        settings.waitFor = wait
        settings.warmUp = warmUp
        settings.seconds = seconds
        settings.timeout = timeout
        settings.seed = seed
        return try settings.validated()
    }
}

extension KeySpace.Distribution: ExpressibleByArgument {}

/// The files that get the results, besides the printed table.
struct ReportOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Write all results to this file, as JSON.", valueName: "file"))
    var json: String?

    @Option(help: ArgumentHelp("Write a self-contained HTML report with plots to this file.", valueName: "file"))
    var html: String?

    /// Checks that the files are writable. Called before the measurement, so that no results are lost.
    func check() throws(ExitFailure) {
        for path in [json, html].compactMap({ $0 }) {
            let folder = URL(fileURLWithPath: path).deletingLastPathComponent().path
            // A report is saved by a rename, which would replace a link, a pipe or a device.
            if let type = try? FileManager.default.attributesOfItem(atPath: Self.target(of: path))[.type] as? FileAttributeType,
                type != .typeRegular
            {
                throw .usage("\(path) is not a regular file: name one, since a report is rewritten with each figure")
            }
            guard access(folder, W_OK) == 0 else { throw .inputOutput("can't write \(path): \(String(cString: strerror(errno)))") }
        }
    }

    /// Runs `measure`, and gives it a function that saves its figures so far. If it fails, the files keep those figures and state the
    /// reason. Otherwise they would be missing, or show an earlier run's success.
    func savingProgress<Value>(of measure: (_ save: @escaping (FindingReport) -> Void) throws -> Value) throws -> Value {
        var latest: FindingReport?
        func save(because reason: String) {
            let report = (latest ?? .empty).unfinished(because: reason)
            // The benchmark goes on, since it still prints its figures.
            do { try write(json: report.json, html: report.html) } catch { printProgress("\(error)") }
        }
        do {
            return try measure {
                latest = $0
                save(because: "the benchmark is still running, or was interrupted")
            }
        } catch {
            if latest != nil || (error as? BenchFailure)?.isUsage != true { save(because: "\(error)") }
            throw error
        }
    }

    func write(json jsonText: @autoclosure () throws -> String, html htmlText: @autoclosure () -> String) throws {
        if let json { try OutputFile.write(jsonText(), to: Self.target(of: json), mode: 0o644) }
        if let html { try OutputFile.write(htmlText(), to: Self.target(of: html), mode: 0o644) }
    }

    private static func target(of path: String) -> String { URL(fileURLWithPath: path).resolvingSymlinksInPath().path }
}
