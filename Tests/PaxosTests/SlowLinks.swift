import DecreePaxos

/// Replicas whose links have a delay and a limited bandwidth. Long messages queue up on each link, and short ones pass them.
struct SlowLinks {
    var fixture: Fixture
    let bytesPerMillisecond: Int
    let delay: TimeSpan
    var down: Set<NodeID> = []
    /// The bytes of all long messages that were sent.
    private(set) var bytesSent = 0
    private var streams: [Stream] = []
    /// Messages that have left the link but not arrived yet, in order of arrival.
    private var arriving: [(at: Instant, envelope: Envelope)] = []

    private struct Stream {
        let from: NodeID
        let to: NodeID
        var queue: [(envelope: Envelope, bytes: Int)] = []
        var carried = 0
    }

    init(_ fixture: Fixture, bytesPerMillisecond: Int, delay: TimeSpan = .zero) {
        self.fixture = fixture
        self.bytesPerMillisecond = bytesPerMillisecond
        self.delay = delay
        for from in fixture.members {
            for to in fixture.members where from != to { streams.append(Stream(from: from, to: to)) }
        }
    }

    /// Returns false if `condition` does not become true in time.
    mutating func run(milliseconds: Int, until condition: (Fixture) -> Bool) throws -> Bool {
        for _ in 0..<milliseconds {
            if condition(fixture) { return true }
            fixture.pass(.milliseconds(1))
            for node in fixture.members where !down.contains(node) {
                // Different random numbers keep two candidates from starting at the same time.
                if fixture[node].deadline <= fixture.now { fixture.step(node, .ticked(random: UInt64(node.rawValue) * 20_000_000)) }
                try fixture.sync(node)
            }
            send()
            carry()
            while let first = arriving.first, first.at <= fixture.now {
                arriving.removeFirst()
                if !down.contains(first.envelope.to.node) { fixture.step(first.envelope.to.node, .received(first.envelope)) }
            }
        }
        return condition(fixture)
    }

    private mutating func send() {
        let mail = fixture.mail
        fixture.mail = []
        for envelope in mail where !down.contains(envelope.from.node) {
            let bytes = envelope.message.entryBytes
            if bytes <= fixture.settings.datagramBytesMax {
                arriving.append((fixture.now + delay, envelope))
            } else if let index = streams.firstIndex(where: { $0.from == envelope.from.node && $0.to == envelope.to.node }) {
                bytesSent += bytes
                streams[index].queue.append((envelope, bytes))
            }
        }
    }

    private mutating func carry() {
        for index in streams.indices where !streams[index].queue.isEmpty {
            streams[index].carried += bytesPerMillisecond
            while let first = streams[index].queue.first, first.bytes <= streams[index].carried {
                streams[index].carried -= first.bytes
                streams[index].queue.removeFirst()
                arriving.append((fixture.now + delay, first.envelope))
            }
            if streams[index].queue.isEmpty { streams[index].carried = 0 }
        }
    }
}

extension Message {
    fileprivate var entryBytes: Int {
        switch self {
        case .accept(let message): message.entries.reduce(0) { $0 + $1.byteCount }
        case .chosenEntries(let message): message.entries.reduce(0) { $0 + $1.byteCount }
        case .promise(let message): message.entries.reduce(0) { $0 + $1.entry.byteCount }
        default: 0
        }
    }
}
