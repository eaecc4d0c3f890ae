package import DecreeSharding
import DecreeSockets
import Glibc
import NIOCore

/// Checks whether a server could bind a port now. The check binds it briefly, and never listens.
package enum PortCheck {
    enum NetworkProtocol: String {
        case tcp = "TCP"
        case udp = "UDP"
    }

    typealias Port = (role: String, address: Address, networkProtocol: NetworkProtocol)

    /// The ports that a node needs in order to start, with the addresses that it binds.
    static func neededPorts(of node: NodeDescription, _ settings: ClusterSettings) -> [Port] {
        var ports: [Port] = [("peer", node.peer, .tcp)]
        if settings.transport == .udp { ports.append(("peer", node.peer, .udp)) }
        ports.append(("client", node.client, .tcp))
        if let sentinel = node.sentinel { ports.append(("sentinel", sentinel, .tcp)) }
        return ports.map { ($0.role, node.listenAddress(for: $0.address), $0.networkProtocol) }
    }

    /// An error message for the first port or socket that would keep the node from starting. Nil if all are free.
    static func problem(of node: NodeDescription, _ settings: ClusterSettings) -> String? {
        for (role, address, networkProtocol) in neededPorts(of: node, settings) {
            guard let reason = problem(with: address, networkProtocol) else { continue }
            let state = reason == SocketListeners.reason(EADDRINUSE) ? "is in use by another process" : "can't be opened: \(reason)"
            return "\(role) port \(address) \(state)" + (role == "peer" ? " (\(networkProtocol.rawValue))" : "")
        }
        return node.socket.flatMap { problem(with: $0) }
    }

    package static func isFree(_ address: Address) -> Bool { problem(with: address, .tcp) == nil }

    /// An error message that says why a node could not listen on the socket. Nil if it could.
    package static func problem(with socket: UnixSocket) -> String? {
        SocketFile.problem(at: socket.path).map { "socket \(socket.path) can't be opened: \($0)" }
    }

    /// Whether the address resolves only to loopback. False if the lookup fails.
    package static func isLoopback(_ address: Address) -> Bool {
        guard let addresses = try? NameLookup.blocking(address) else { return false }
        return addresses.allSatisfy { $0.ipAddress == "::1" || $0.ipAddress?.hasPrefix("127.") == true }
    }

    /// The reason why a node could not listen at `address`. Nil if it could.
    static func problem(with address: Address, _ networkProtocol: NetworkProtocol) -> String? {
        let addresses: [SocketAddress]
        do throws(LookupProblem) { addresses = try NameLookup.blocking(address) } catch { return "\(error)" }
        // A node binds UDP to the first address of a name, and TCP to all of its local addresses.
        let codes = addresses.prefix(networkProtocol == .udp ? 1 : addresses.count).map { errorCode(ofBinding: $0, networkProtocol) }
        let code =
            codes.first { $0 != 0 && !SocketListeners.isAddressMissing($0) } ?? (codes.contains(0) ? 0 : codes.first ?? EADDRNOTAVAIL)
        return code == 0 ? nil : SocketListeners.reason(code)
    }

    /// Returns 0 on success, or else `errno`.
    private static func errorCode(ofBinding address: SocketAddress, _ networkProtocol: NetworkProtocol) -> Int32 {
        if networkProtocol == .tcp, InheritedSockets.descriptor(for: address) != nil { return 0 }
        let type = networkProtocol == .tcp ? SOCK_STREAM : SOCK_DGRAM
        let family: Int32 = if case .v6 = address { AF_INET6 } else { AF_INET }
        let socket = socket(family, Int32(type.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { return errno }
        defer { close(socket) }
        var yes: Int32 = 1
        // Like the server, ignore connections in TIME_WAIT. For UDP, the option would hide another process that has the port.
        if networkProtocol == .tcp { setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<Int32>.size)) }
        return address.withSockAddr { bind(socket, $0, socklen_t($1)) } == 0 ? 0 : errno
    }
}
