import ArgumentParser
import DecreeProcesses

package struct Systems: ParsableArguments {
    private static let names: [String] = ["decree", "etcd", "redis", "redis-wait", "valkey", "kvrocks"]
    /// The setups that differ from a system only in how they replace a leader.
    private static let failoverVariants = ["etcd": "etcd-tuned", "valkey": "valkey-sentinel"]

    @Option(
        parsing: .upToNextOption,
        help: "The systems to measure. redis is one server; redis-wait, valkey and kvrocks wait for one of two replicas.")
    var systems: [String] = names

    @Option(help: "The first of 400 ports on 127.0.0.1.")
    var port: Int = 17_000

    var isDefaultSelection: Bool { systems == Self.names }

    package static func withFailoverVariants(_ names: [String]) -> [String] {
        names.flatMap { [$0, failoverVariants[$0]].compactMap(\.self) }
    }

    func checkPort() throws(BenchFailure) { try require((1...65_000).contains(port), "port: 1 to 65000") }

    /// Returns a driver for each system that is installed, and reports the others.
    package func drivers(on testbed: Testbed, allowsFailoverVariants: Bool = false) throws -> [any SystemDriver] {
        try checkPort()
        let known = allowsFailoverVariants ? Self.withFailoverVariants(Self.names) : Self.names
        let drivers = try systems.map { name -> any SystemDriver in
            switch name {
            case "decree": DecreeDriver(program: testbed.program, port: port)
            case "etcd": EtcdDriver(port: port + 100, timers: .defaults)
            case "etcd-tuned" where allowsFailoverVariants: EtcdDriver(port: port + 100, timers: .decree)
            case "redis": RedisDriver(kind: .redis, port: port + 200)
            case "redis-wait": RedisDriver(kind: .redisWithReplicas, port: port + 300)
            case "valkey": RedisDriver(kind: .valkey, port: port + 310)
            case "valkey-sentinel" where allowsFailoverVariants: SentinelDriver(port: port + 310)
            case "kvrocks": RedisDriver(kind: .kvrocks, port: port + 320, memoryBytes: testbed.memoryBytes)
            default: throw BenchFailure.usage("'\(name)' is no system: one of \(known.joined(separator: ", "))")
            }
        }
        for driver in drivers where Program.path(of: driver.program) == nil {
            let source: String =
                ["valkey-server", "kvrocks"].contains(driver.program)
                ? "conda-forge: valkey-server, kvrocks" : "Debian: apt-get install redis-server etcd-server"
            testbed.say("\(driver.name) is left out: \(driver.program) is not installed (\(source))")
        }
        let installed = drivers.filter { Program.path(of: $0.program) != nil }
        guard !installed.isEmpty else { throw BenchFailure("none of the systems is installed") }
        return installed
    }
}
