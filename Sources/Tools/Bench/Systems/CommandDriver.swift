import DecreeProcesses
import Foundation

/// A single server that is started from a command line. It only has to support Redis's PING, SET and GET.
struct CommandDriver: SystemDriver {
    let name: String
    /// The command line. `{dir}` stands for the data directory, and `{port}` for the port. It may begin with variables such as `A=1`.
    let words: [String]
    let port: Int
    let guaranteeNote: String
    let isDurable: Bool
    let recovery = "There is no failover: the benchmark restarts the server at once, from its own files."
    let failoverLabel: String? = nil
    /// Nil, so that the program is not run with `--version`, which an unknown program might misinterpret.
    let productName: String? = nil
    let mustDetectDamage = true

    /// Returns the experiment's control: a server that syncs only once a second, so that a power cut must lose writes. Nil if neither
    /// Valkey nor Redis is installed.
    static func control(port: Int) -> CommandDriver? {
        let servers = [("Valkey", "valkey-server"), ("Redis", "redis-server")]
        guard let (name, program) = servers.first(where: { Program.path(of: $1) != nil }) else { return nil }
        let place = ["--port", "{port}", "--bind", "127.0.0.1", "--dir", "{dir}"]
        return CommandDriver(
            name: "\(name), everysec", words: [program] + place + ["--appendonly", "yes", "--appendfsync", "everysec", "--save", ""],
            port: port,
            guaranteeNote: "The only server syncs once a second (appendfsync everysec). Its losses show that the power cut works.",
            isDurable: false)
    }

    var program: String { words.first { !$0.contains("=") } ?? "" }
    var endpoints: [Endpoint] { [Endpoint(port: port)] }

    func prepare(_ directory: String) throws {
        try FileManager.default.createDirectory(atPath: "\(directory)/data1", withIntermediateDirectories: true)
    }

    func command(_ node: Int, _ directory: String) -> [String] {
        ["env"] + words.map { $0.replacing("{port}", with: "\(port)").replacing("{dir}", with: "\(directory)/data1") }
    }

    func leader() -> Int? { position(0).map { _ in 0 } }

    func position(_ node: Int) -> UInt64? { (try? Server.check(endpoints)).map { 0 } }

    /// Throws if a key survives wiping the data directory. Such a server keeps its files elsewhere, out of reach of the simulated faults.
    func requireDataInDirectory(on testbed: Testbed) throws {
        let cluster = try testbed.start(self)
        let key = "a-\(UUID().uuidString)"
        try Server(endpoints[0], timeout: 15).set(key, "1")
        cluster.stop(0)
        try cluster.wipe(0)
        try cluster.start(0)
        try cluster.waitUntilWritable()
        let isGone = try Server(endpoints[0], timeout: 15).ask(["GET", key]) == nil
        try require(isGone, "server: it still has a key after {dir} was emptied: make it keep all its data in {dir}")
    }
}
