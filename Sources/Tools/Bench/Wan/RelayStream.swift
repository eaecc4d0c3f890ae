import Glibc

/// A TCP connection through the relay: two sockets, and the data in flight between them.
final class RelayStream {
    /// The socket that was accepted, and the socket to the target.
    let sockets: [Int32]
    /// The data in flight from the first socket to the second, and back. An empty chunk marks the end of the stream.
    var queues = [RelayQueue(), RelayQueue()]
    let delay: UInt64
    private(set) var isOpen = true
    /// Whether each side has closed its direction.
    private(set) var hasEnded = [false, false]

    /// The most bytes in flight in one direction. No real network holds more, so beyond this the relay closes the connection.
    private static let bytesMax = 64 << 20

    init(from accepted: Int32, to target: Int32, delay: UInt64) {
        sockets = [accepted, target]
        self.delay = delay
    }

    deinit {
        close()
    }

    /// Reads what has arrived on one of the sockets.
    func read(_ side: Int, now: UInt64, extraDelay: UInt64) {
        guard !hasEnded[side] else { return }
        var bytes = [UInt8](repeating: 0, count: 65_536)
        let count = recv(sockets[side], &bytes, bytes.count, Int32(MSG_DONTWAIT))
        if count < 0, errno == EAGAIN || errno == EINTR { return }
        guard queues[side].byteCount < Self.bytesMax else { return close() }
        // Delay a connection reset like data, or the other side would learn of a crash too early.
        hasEnded[side] = count <= 0
        queues[side].append(Array(bytes[..<max(0, count)]), due: now + delay + extraDelay)
    }

    /// Sends the data that is due, and tells `lateness` how long each chunk was overdue.
    func deliver(now: UInt64, lateness: (UInt64) -> Void) {
        for side in 0...1 {
            while isOpen, let chunk = queues[side].take(by: now) {
                guard !chunk.bytes.isEmpty else { return close() }
                let count = send(sockets[1 - side], chunk.bytes, chunk.bytes.count, Int32(MSG_NOSIGNAL | MSG_DONTWAIT))
                if count < 0, errno != EAGAIN { continue }
                lateness(now - chunk.due)
                guard count < chunk.bytes.count else { continue }
                queues[side].requeueAtFront(Array(chunk.bytes[max(0, count)...]), due: now + Clock.second / 1000)
                break
            }
        }
    }

    func close() {
        guard isOpen else { return }
        isOpen = false
        for socket in sockets { Glibc.close(socket) }
    }
}
