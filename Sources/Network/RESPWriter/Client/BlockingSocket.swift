import Glibc

/// A blocking socket without TLS. It reads only when `receive` is called, and needs no other thread.
package final class BlockingSocket: BlockingStream {
    private let descriptor: Int32

    /// - Parameters:
    ///   - address: The bytes of a `sockaddr` of any family.
    ///   - seconds: The timeout for connecting, and for each later wait.
    package init(address: [UInt8], seconds: Double) throws(ClientFailure) {
        let family = address.withUnsafeBytes { $0.loadUnaligned(as: sa_family_t.self) }
        descriptor = socket(Int32(family), Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { throw Self.lastFailure }
        var timeout = timeval(tv_sec: Int(seconds), tv_usec: Int((seconds - seconds.rounded(.down)) * 1_000_000))
        for option in [SO_SNDTIMEO, SO_RCVTIMEO] {
            setsockopt(descriptor, SOL_SOCKET, option, &timeout, socklen_t(MemoryLayout<timeval>.size))
        }
        var enabled: Int32 = 1
        setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &enabled, socklen_t(MemoryLayout<Int32>.size))
        let code: Int32 = address.withUnsafeBytes {
            connect(descriptor, $0.assumingMemoryBound(to: sockaddr.self).baseAddress, socklen_t($0.count))
        }
        guard code == 0 else { throw Self.lastFailure }
    }

    deinit {
        close(descriptor)
    }

    package func send(_ bytes: [UInt8]) throws(ClientFailure) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
            guard count > 0 else { throw Self.lastFailure }
            rest = rest.dropFirst(count)
        }
    }

    package func receive() throws(ClientFailure) -> [UInt8] {
        var count = 0
        let bytes: [UInt8] = Array(unsafeUninitializedCapacity: 65_536) { buffer, length in
            count = recv(descriptor, buffer.baseAddress, buffer.count, 0)
            length = max(0, count)
        }
        guard count > 0 else { throw count == 0 ? .closed : Self.lastFailure }
        return bytes
    }

    private static var lastFailure: ClientFailure {
        errno == EAGAIN || errno == EINPROGRESS ? .timedOut : .failed(String(cString: strerror(errno)))
    }
}
