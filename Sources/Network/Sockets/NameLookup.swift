package import DecreeSharding
import Dispatch
import Glibc
package import NIOCore
import Synchronization

/// Resolves a host name to all its addresses, in the system's order of preference.
package enum NameLookup {
    /// A function that resolves a host name, and blocks until it has the answer.
    package typealias Function = @Sendable (Address) throws(LookupProblem) -> [SocketAddress]

    /// The address if `host` is an IP literal, which needs no lookup. Nil if it is a name.
    package static func literal(_ address: Address) -> SocketAddress? {
        try? SocketAddress(ipAddress: address.host, port: address.port)
    }

    /// Resolves a name synchronously. Never call this on an event loop: an unresponsive name server takes many seconds to fail.
    @Sendable package static func blocking(_ address: Address) throws(LookupProblem) -> [SocketAddress] {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var found: UnsafeMutablePointer<addrinfo>?
        let code = getaddrinfo(address.host, String(address.port), &hints, &found)
        guard code == 0 else { throw LookupProblem(description: "\(address.host): \(String(cString: gai_strerror(code)))") }
        defer { freeaddrinfo(found) }
        var addresses: [SocketAddress] = []
        var next = found
        while let entry = next {
            next = entry.pointee.ai_next
            guard let bytes = UnsafeRawPointer(entry.pointee.ai_addr) else { continue }
            let address: SocketAddress
            switch entry.pointee.ai_family {
            case AF_INET: address = SocketAddress(bytes.loadUnaligned(as: sockaddr_in.self))
            case AF_INET6: address = SocketAddress(bytes.loadUnaligned(as: sockaddr_in6.self))
            default: continue
            }
            if !addresses.contains(address) { addresses.append(address) }
        }
        return addresses
    }

    /// Resolves a name on a thread of its own, so that a lookup that hangs does not delay others.
    package static func start(
        _ address: Address, by lookUp: @escaping Function = blocking,
        then: @escaping @Sendable (Result<[SocketAddress], LookupProblem>) -> Void
    ) {
        DispatchQueue(label: "decree.name-lookup").async {
            do throws(LookupProblem) { then(.success(try lookUp(address))) } catch { then(.failure(error)) }
        }
    }
}

package struct LookupProblem: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String

    package init(description: String) { self.description = description }
}
