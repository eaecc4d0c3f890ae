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
