import DecreeRESP
import Foundation

/// The addresses and names of containers. They reach each other at 10.78.0.x, which changes. Clients and probes use the fixed addresses of
/// `Namespaces`, which stand for published ports.
struct ContainerNetwork: Sendable {
    let namespaces: Namespaces
    /// The hosts file that replaces a name server. All containers read it at each look-up.
    let hostsFile: String

    /// Gives the node the address 10.78.0.`number`. Nil cuts it off from the others.
    func setAddress(of node: Cluster.Node, to number: Int?) throws {
        try namespaces.check(node.prefix + ["ip", "address", "flush", "dev", "peer", "to", "10.78.0.0/24"])
        if let number { try namespaces.check(node.prefix + ["ip", "address", "add", "10.78.0.\(number)/24", "dev", "peer"]) }
        for other in namespaces.nodes { try namespaces.check(other.prefix + ["ip", "neighbour", "flush", "to", "10.78.0.0/24"]) }
    }

    func publish(_ addresses: [String: Int]) throws {
        let lines = ["127.0.0.1 localhost\n"] + addresses.map { "10.78.0.\($0.value) \($0.key)\n" }
        // Write in place, because the containers have bind-mounted this file.
        try lines.joined().write(toFile: hostsFile, atomically: false, encoding: .utf8)
        chmod(hostsFile, 0o644)
    }

    func get(_ path: String, from address: SocketAddress) -> HTTPClient.Answer? {
        try? namespaces.fromHub { HTTPClient.get(path, from: address) }
    }

    func connect(to address: SocketAddress, seconds: Double) throws -> RESPClient {
        try namespaces.fromHub { try RESPClient(address, seconds: seconds) }
    }

    func logIn(at address: SocketAddress, seconds: Double) throws -> RESPClient {
        let client = try connect(to: address, seconds: seconds)
        let reply = try client.ask(["AUTH", ContainerSpec.password])
        guard reply == .ok else { throw HarnessFailure(description: "AUTH at \(address): \(reply)") }
        return client
    }
}
