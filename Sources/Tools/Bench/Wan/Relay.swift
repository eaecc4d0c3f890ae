import DecreeRandomness
import Glibc
import Synchronization

/// Connects servers on one machine as if they were far apart: datagrams and the bytes of connections arrive after a delay.
///
/// TCP's flow control ends at the relay. So the window of a connection does not limit its throughput, as it would over a real distance.
package final class Relay {
    /// Forwards everything from `host`:`port` to port `target` of 127.0.0.1, after `delay` nanoseconds in each direction.
    package struct Link: Hashable, Sendable {
        package let host: String
        package let port: Int
        package let target: Int
        package let delay: UInt64

        package init(host: String = "127.0.0.1", port: Int, target: Int, delay: UInt64) {
            self.host = host
            self.port = port
            self.target = target
            self.delay = delay
        }
    }

    /// The relay's own delays and CPU use.
    package struct Report: Sendable {
        /// How long after its due time the relay delivered each datagram or chunk of a stream.
        package let lateness: LatencyHistogram
        package let lost: Int
        /// The relay's CPU use, as a fraction of one core.
        package let cpuShare: Double

        var figures: [Figure] {
            [("handed over late, p50", 50.0), ("p99", 99), ("longest", 100)].map { Figure($0, lateness.percentile($1), .microseconds) }
                + [Figure("of a processor", cpuShare, .ratio), Figure("pieces", lateness.count), Figure("lost", lost)]
        }
    }

    private struct Listener {
        let link: Link
        let target: SocketAddress
        let datagrams: Int32
        let connections: Int32
        var queue = RelayQueue()
    }

    private enum Source {
        case datagrams(Int)
        case listener(Int)
        case stream(RelayStream, side: Int)
    }

    private var listeners: [Listener] = []
    private var sources: [Int: Source] = [:]
    private var streams: [RelayStream] = []
    private var poller: Poller
    private var random: SplitMix64
    /// The maximum random extra delay, in nanoseconds.
    private let jitter: UInt64
    /// The share of datagrams that the relay drops. It delays the same share of a connection's data by another round trip, as if TCP had
    /// retransmitted it.
    private let loss: Double
    private var lateness = LatencyHistogram()
    private var lost = 0

    private init(_ links: [Link], jitter: UInt64, loss: Double, seed: UInt64) throws(BenchFailure) {
        poller = try Poller()
        self.jitter = jitter
        self.loss = loss
        random = SplitMix64(seed: seed)
        for (index, link) in links.enumerated() {
            let target = try Endpoint(port: link.target).resolved()
            let datagrams = try Socket.bound(to: link.port, SOCK_DGRAM, host: link.host)
            sources[Int(datagrams)] = .datagrams(index)
            let listener = try Socket.bound(to: link.port, SOCK_STREAM, host: link.host)
            sources[Int(listener)] = .listener(index)
            listeners.append(Listener(link: link, target: target, datagrams: datagrams, connections: listener))
            for socket in [datagrams, listener] { poller.add(socket, as: Int(socket), forWriting: false) }
        }
    }

    deinit {
        for listener in listeners {
            close(listener.datagrams)
            close(listener.connections)
        }
    }

    /// Opens the ports, and relays on another thread.
    package static func start(_ links: [Link], jitter: UInt64 = 0, loss: Double = 0, seed: UInt64 = 1) throws -> Background<Report> {
        let relay = Mutex(try Relay(links, jitter: jitter, loss: loss, seed: seed))
        return Background { control in relay.withLock { $0.run(control: control) } }
    }

    private func run(control: LoadControl) -> Report {
        let start = Clock.now()
        let cpu = Clock.threadCPU()
        while !control.isStopping {
            for event in 0..<poller.wait(nanoseconds: waitNanoseconds(Clock.now())) {
                let index = poller.readyEvent(event).index
                if let source = sources[index] { take(from: source, Clock.now()) }
            }
            deliver(Clock.now())
        }
        return Report(lateness: lateness, lost: lost, cpuShare: Double(Clock.threadCPU() - cpu) / Double(max(1, Clock.now() - start)))
    }

    private func waitNanoseconds(_ now: UInt64) -> UInt64 {
        let dues = listeners.compactMap(\.queue.nextDueTime) + streams.flatMap { $0.queues.compactMap(\.nextDueTime) }
        guard let next = dues.min() else { return Clock.second / 20 }
        return next > now ? min(next - now, Clock.second / 20) : 0
    }

    // Incoming data

    private func take(from source: Source, _ now: UInt64) {
        switch source {
        case .datagrams(let index): readDatagrams(index, now)
        case .listener(let index): accept(index)
        case .stream(let stream, let side):
            guard stream.isOpen else { return }
            stream.read(side, now: now, extraDelay: extraDelay() + (drawPacketLoss() ? 2 * stream.delay : 0))
            // A closed side stays readable, so the relay would spin until it has delivered the end.
            if stream.hasEnded[side] { poller.remove(stream.sockets[side]) }
        }
    }

    private func extraDelay() -> UInt64 { jitter == 0 ? 0 : UInt64(random.number(below: Int(jitter))) }
    private func drawPacketLoss() -> Bool { loss > 0 && random.fraction() < loss }

    private func readDatagrams(_ index: Int, _ now: UInt64) {
        var bytes = [UInt8](repeating: 0, count: 65_536)
        while true {
            let count = recv(listeners[index].datagrams, &bytes, bytes.count, 0)
            guard count >= 0 else { return }
            if drawPacketLoss() {
                lost += 1
            } else {
                listeners[index].queue.append(Array(bytes[..<count]), due: now + listeners[index].link.delay + extraDelay())
            }
        }
    }

    private func accept(_ index: Int) {
        let accepted = Glibc.accept(listeners[index].connections, nil, nil)
        guard accepted >= 0 else { return }
        // Set close-on-exec, since a server that starts later would inherit the socket, and keep the connection open.
        _ = fcntl(accepted, F_SETFD, FD_CLOEXEC)
        let target = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        // Within one machine, connect(2) succeeds or fails immediately.
        guard listeners[index].target.with({ connect(target, $0, $1) }) == 0 else {
            close(accepted)
            close(target)
            return
        }
        let stream = RelayStream(from: accepted, to: target, delay: listeners[index].link.delay)
        streams.append(stream)
        for (side, socket) in stream.sockets.enumerated() {
            Socket.setNoDelay(socket)
            sources[Int(socket)] = .stream(stream, side: side)
            poller.add(socket, as: Int(socket), forWriting: false)
        }
    }

    // Delivery

    private func deliver(_ now: UInt64) {
        for index in listeners.indices {
            while let chunk = listeners[index].queue.take(by: now) {
                lateness.record(now - chunk.due)
                let socket = listeners[index].datagrams
                // Ignore errors: as on a real network, a datagram is lost if the socket's buffer is full or nobody listens.
                _ = listeners[index].target.with { Int32(sendto(socket, chunk.bytes, chunk.bytes.count, 0, $0, $1)) }
            }
        }
        for stream in streams { stream.deliver(now: now) { lateness.record($0) } }
        guard streams.contains(where: { !$0.isOpen }) else { return }
        streams.removeAll { !$0.isOpen }
        sources = sources.filter { _, source in
            if case .stream(let stream, _) = source { stream.isOpen } else { true }
        }
    }
}
