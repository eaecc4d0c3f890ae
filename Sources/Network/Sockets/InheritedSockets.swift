package import DecreeSharding
import Glibc
package import NIOCore
import Synchronization

/// The listening sockets that a service manager such as systemd has passed to this process (sd_listen_fds(3)). The manager keeps them open
/// between two processes, so connections wait during a restart instead of being refused.
package enum InheritedSockets {
    package struct Problem: Error, CustomStringConvertible {
        package let description: String
    }

    private static let firstDescriptor: Int32 = 3
    private static let sockets = Mutex<[(address: SocketAddress, descriptor: Int32)]>([])

    /// Takes the sockets that `LISTEN_FDS` counts, if `LISTEN_PID` names this process.
    package static func adopt() throws(Problem) {
        func number(_ variable: String) -> Int32? { getenv(variable).flatMap { Int32(String(cString: $0)) } }
        guard number("LISTEN_PID") == getpid(), let count = number("LISTEN_FDS"), count > 0 else { return }
        for offset in 0..<count {
            let descriptor = firstDescriptor + offset
            guard let address = listeningAddress(of: descriptor) else {
                throw Problem(description: "LISTEN_FDS: descriptor \(descriptor) is no listening socket: use ListenStream= and Accept=no")
            }
            _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
            sockets.withLock { $0.append((address, descriptor)) }
        }
    }

    /// Throws unless each socket has exactly one of these addresses. Clients would wait for ever at any other. To match by port alone
    /// could open a node to the network that is meant for this machine.
    package static func requireEachIsUsed(by addresses: [Address], or path: String?) throws(Problem) {
        let all = sockets.withLock { $0.map(\.address) }
        guard !all.isEmpty else { return }
        let own = addresses.flatMap { (try? NameLookup.blocking($0)) ?? [] }
        guard let other = all.first(where: { !own.contains($0) && ($0.pathname == nil || $0.pathname != path) }) else { return }
        let host = other.ipAddress.map { Address(host: $0, port: other.port ?? 0).description }
        let usable = (addresses.map(\.description) + [path].compactMap(\.self)).joined(separator: " or ")
        throw Problem(
            description: "LISTEN_FDS: this node does not serve at \(host ?? other.pathname ?? "?"): set ListenStream= to \(usable)")
    }

    /// The socket with this address. It stays open for as long as the process runs, so a listener has to use a duplicate.
    package static func descriptor(for address: SocketAddress) -> Int32? {
        sockets.withLock { $0.first { $0.address == address }?.descriptor }
    }

    static func descriptor(forPath path: String) -> Int32? { sockets.withLock { $0.first { $0.address.pathname == path }?.descriptor } }

    /// Returns -1 and sets `errno` if the process has no descriptor left.
    static func duplicate(_ descriptor: Int32) -> Int32 { fcntl(descriptor, F_DUPFD_CLOEXEC, 0) }

    private static func listeningAddress(of descriptor: Int32) -> SocketAddress? {
        var isListening: Int32 = 0
        var length = socklen_t(MemoryLayout<Int32>.size)
        guard getsockopt(descriptor, SOL_SOCKET, SO_ACCEPTCONN, &isListening, &length) == 0, isListening != 0 else { return nil }
        var storage = sockaddr_storage()
        length = socklen_t(MemoryLayout<sockaddr_storage>.size)
        let family = withUnsafeMutableBytes(of: &storage) { bytes -> Int32? in
            let address = bytes.assumingMemoryBound(to: sockaddr.self)
            return getsockname(descriptor, address.baseAddress, &length) == 0 ? Int32(address[0].sa_family) : nil
        }
        return withUnsafeBytes(of: storage) { bytes in
            switch family {
            case AF_INET?: SocketAddress(bytes.load(as: sockaddr_in.self))
            case AF_INET6?: SocketAddress(bytes.load(as: sockaddr_in6.self))
            case AF_UNIX?: SocketAddress(bytes.load(as: sockaddr_un.self))
            default: nil
            }
        }
    }
}
