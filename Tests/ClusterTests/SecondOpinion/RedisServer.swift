import DecreeProcesses
import DecreeRESP
import Foundation

/// A `redis-server` on a free port of 127.0.0.1, which stores nothing.
struct RedisServer: Sendable {
    let address: SocketAddress
    private let process: ChildProcess

    /// Debian's `redis-server` is a link to `redis-check-rdb` of the package `redis-tools`, which unlike it starts no service.
    static let program: String? = Program.path(of: "redis-server") ?? Program.path(of: "redis-check-rdb")

    init(in directory: String, options more: [String] = []) throws {
        guard let program = Self.program else { throw HarnessFailure(description: "no Redis is installed: run make dependencies") }
        // The program's name decides what it does.
        let link = directory + "/redis-server"
        try FileManager.default.createSymbolicLink(atPath: link, withDestinationPath: program)
        let address = SocketAddress(host: "127.0.0.1", port: FreePorts.pick(1)[0])
        let options = ["--bind", address.host, "--port", "\(address.port)", "--dir", directory, "--save", ""]
        let process = try ChildProcess([link] + options + more, standardError: directory + "/redis.log")
        guard Deadline(30).wait(until: { (try? RESPClient.ask(address, ["PING"])) == .simple("PONG") }) else {
            process.killAndWait()
            throw HarnessFailure(description: "\(program) does not answer: see \(directory)/redis.log")
        }
        self.address = address
        self.process = process
    }

    func stop() { process.killAndWait() }
}
