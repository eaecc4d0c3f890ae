import Foundation

/// A TCP proxy that delays the bytes in both directions.
final class DelayRelay: Sendable {
    private let listener: Int32
    private let acceptor: Worker

    init(from address: SocketAddress, to target: SocketAddress, milliseconds: UInt64) throws {
        let listener = Self.newSocket()
        guard address.with({ bind(listener, $0, $1) }) == 0, listen(listener, 64) == 0 else {
            close(listener)
            throw HarnessFailure(description: "can't listen at \(address)")
        }
        self.listener = listener
        acceptor = Worker("relay") {
            while case let near = accept(listener, nil, nil), near >= 0 || errno != EINVAL {
                guard near >= 0 else { continue }
                _ = fcntl(near, F_SETFD, FD_CLOEXEC)
                _ = Worker("relay") { Self.serve(near, target, delay: milliseconds * 1_000_000) }
            }
        }
    }

    /// Stops accepting connections. An open connection lasts until one of its peers closes it.
    func stop() {
        shutdown(listener, Int32(SHUT_RDWR))
        acceptor.join()
        close(listener)
    }

    /// Creates a TCP socket with `TCP_NODELAY` and `SO_REUSEADDR`. Accepted sockets inherit these options.
    private static func newSocket() -> Int32 {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        var yes: Int32 = 1
        setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &yes, socklen_t(MemoryLayout<Int32>.size))
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<Int32>.size))
        return descriptor
    }

    private static func serve(_ near: Int32, _ target: SocketAddress, delay: UInt64) {
        let far = newSocket()
        if target.with({ connect(far, $0, $1) }) == 0 {
            let back = Worker("relay") { copy(from: far, to: near, delay: delay) }
            copy(from: near, to: far, delay: delay)
            back.join()
        }
        shutdown(near, Int32(SHUT_RDWR))
        close(near)
        close(far)
    }

    private static func copy(from source: Int32, to sink: Int32, delay: UInt64) {
        defer { shutdown(sink, Int32(SHUT_RDWR)) }
        var held: [(due: UInt64, bytes: [UInt8])] = []
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while true {
            let now = monotonicNanoseconds()
            if let first = held.first, first.due <= now {
                // An empty chunk marks the end of the stream.
                guard !first.bytes.isEmpty, send(sink, first.bytes, first.bytes.count, Int32(MSG_NOSIGNAL)) == first.bytes.count else {
                    return
                }
                held.removeFirst()
                continue
            }
            var request = pollfd(fd: held.last?.bytes.isEmpty == true ? -1 : source, events: Int16(POLLIN), revents: 0)
            guard poll(&request, 1, held.first.map { Int32(($0.due - now) / 1_000_000) + 1 } ?? -1) > 0 else { continue }
            let count = recv(source, &buffer, buffer.count, 0)
            held.append((monotonicNanoseconds() + delay, Array(buffer.prefix(max(0, count)))))
        }
    }
}
