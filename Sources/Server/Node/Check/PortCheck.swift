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

    package static func isFree(_ address: Address) -> Bool { problem(with: address, .tcp) == nil }

    /// A whole line that says why a node could not listen at the socket. Nil if it could.
    package static func problem(with socket: UnixSocket) -> String? {
        SocketFile.problem(at: socket.path).map { "socket \(socket.path) can't be opened: \($0)" }
    }

    /// Whether only this machine reaches the address. False for a name that can't be looked up.
    package static func isLoopback(_ address: Address) -> Bool {
        guard let addresses = try? NameLookup.blocking(address) else { return false }
        return addresses.allSatisfy { $0.ipAddress == "::1" || $0.ipAddress?.hasPrefix("127.") == true }
    }

    /// The reason why a node could not listen at `address`. Nil if it could.
    static func problem(with address: Address, _ networkProtocol: NetworkProtocol) -> String? {
        let addresses: [SocketAddress]
        do throws(LookupProblem) { addresses = try NameLookup.blocking(address) } catch { return "\(error)" }
        // A node binds UDP to the first address of a name, and TCP to all of its local addresses.
        let codes = addresses.prefix(networkProtocol == .udp ? 1 : addresses.count).map { result(ofBinding: $0, networkProtocol) }
        let code = codes.first { $0 != 0 && !Listening.isMissing($0) } ?? (codes.contains(0) ? 0 : codes.first ?? EADDRNOTAVAIL)
        return code == 0 ? nil : Listening.reason(code)
    }

    /// 0, or the system's error number.
    private static func result(ofBinding address: SocketAddress, _ networkProtocol: NetworkProtocol) -> Int32 {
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
