import Foundation
import Synchronization

enum FreePorts {
    /// Below the kernel's ephemeral ports, so a node's port is still free when it restarts. A single node also uses the port that is 10,000
    /// above its own.
    private static let range: Range<UInt16> = 10_000..<20_000
    private static let last = Mutex(UInt16.random(in: range))
    /// A process locks one byte of this file per port until it exits, so that no other test takes the port of a stopped node.
    private static let claims = open("/tmp/decree-test-ports-\(getuid())", O_CREAT | O_WRONLY | O_CLOEXEC | O_NOFOLLOW, 0o600)

    /// Consecutive ports of 127.0.0.1 that are free for TCP and UDP.
    static func pick(_ count: Int) -> [UInt16] {
        precondition(claims >= 0, "/tmp is writable")
        return last.withLock { port in
            var ports: [UInt16] = []
            while ports.count < count {
                if range.contains(port + 1) { port += 1 } else { (port, ports) = (range.lowerBound, []) }
                let isClaimed = lseek(claims, off_t(port), SEEK_SET) >= 0 && lockf(claims, F_TLOCK, 1) == 0
                ports = isClaimed && [SOCK_STREAM, SOCK_DGRAM].allSatisfy { isFree(port, Int32($0.rawValue)) } ? ports + [port] : []
            }
            return ports
        }
    }

    private static func isFree(_ port: UInt16, _ kind: Int32) -> Bool {
        let descriptor = socket(AF_INET, kind | Int32(SOCK_CLOEXEC.rawValue), 0)
        defer { close(descriptor) }
        return SocketAddress(host: "127.0.0.1", port: port).with { bind(descriptor, $0, $1) } == 0
    }
}

struct SocketAddress: Hashable, Sendable, CustomStringConvertible {
    var host: String
    var port: UInt16

    var description: String { "\(host):\(port)" }

    func with<Value>(_ body: (UnsafePointer<sockaddr>, socklen_t) -> Value) -> Value {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        inet_pton(AF_INET, host, &address.sin_addr)
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, socklen_t(MemoryLayout<sockaddr_in>.size)) }
        }
    }
}
