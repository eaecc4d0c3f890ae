import ArgumentParser
import Processes

/// The systems that a benchmark compares.
struct Systems: ParsableArguments {
    @Option(parsing: .upToNextOption, help: "Some of: decree etcd redis redis-wait (two replicas, WAIT 1).")
    var systems: [String] = ["decree", "etcd", "redis", "redis-wait"]

    @Option(help: "The first of 400 ports on 127.0.0.1.")
    var port: Int = 17_000

    /// Returns a driver for each system that is installed, and reports the others.
    func drivers(on testbed: Testbed) throws -> [any SystemDriver] {
        let drivers = try systems.map { name -> any SystemDriver in
            switch name {
            case "decree": DecreeDriver(program: testbed.program, port: port)
            case "etcd": EtcdDriver(port: port + 100)
            case "redis": RedisDriver(port: port + 200, replicas: 0)
            case "redis-wait": RedisDriver(port: port + 300, replicas: 2)
            default: throw BenchFailure.usage("'\(name)' is no system: one of decree, etcd, redis, redis-wait")
            }
        }
        for driver in drivers where Program.path(of: driver.program) == nil {
            testbed.say("\(driver.name) is left out: \(driver.program) is not installed (Debian: apt-get install redis-server etcd-server)")
        }
        let installed = drivers.filter { Program.path(of: $0.program) != nil }
        guard !installed.isEmpty else { throw BenchFailure("none of the systems is installed") }
        return installed
    }
}
