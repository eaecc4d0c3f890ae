package import DecreeSharding
import Dispatch
import Glibc
package import NIOCore
import Synchronization

/// Every address that a name stands for, ascending by the system's preference.
package enum NameLookup {
    /// Blocks while the name is looked up.
    package typealias Function = @Sendable (Address) throws(LookupProblem) -> [SocketAddress]

    /// What needs no look-up; nil where `host` is a name.
    package static func literal(_ address: Address) -> SocketAddress? {
        try? SocketAddress(ipAddress: address.host, port: address.port)
    }

    /// A silent name server takes many seconds to fail: never to be called on an event loop.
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

    /// Looks up on a thread of its own, so that a look-up that hangs keeps no other one waiting.
    package static func start(
        _ address: Address, by lookUp: @escaping Function = blocking,
        then: @escaping @Sendable (Result<[SocketAddress], LookupProblem>) -> Void
    ) {
        DispatchQueue(label: "decree.name-lookup").async {
            do throws(LookupProblem) { then(.success(try lookUp(address))) } catch { then(.failure(error)) }
        }
    }
}

/// A name that stands for no address.
package struct LookupProblem: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String

    package init(description: String) { self.description = description }
}
