import DecreeGateway
import DecreeLoops
import DecreePaxos
import DecreeShardState
import DecreeSharding
import NIOCore
import NIOEmbedded

/// The gateways of several nodes on one clock. Node n has the ports 7000 + n and 7300 + n. The first and the last are in one datacenter.
final class SentinelCluster {
    struct Connection {
        let cluster: SentinelCluster
        let channel: EmbeddedChannel

        func send(_ line: String) throws { try channel.writeInbound(ByteBuffer(string: line + "\r\n")) }

        /// The received replies, with spaces between their parts, and without the lengths of strings.
        func received() throws -> String {
            cluster.pass(.milliseconds(50))
            var text = ""
            while let buffer = try channel.readOutbound(as: ByteBuffer.self) { text += String(buffer: buffer) }
            return text.split(whereSeparator: \.isNewline).filter { $0.first != "$" }.joined(separator: " ")
        }

        @discardableResult func ask(_ line: String) throws -> String {
            try send(line)
            return try received()
        }
    }

    var cuts: Set<Set<Int>> = []
    var dead: Set<Int> = []
    var stopping: Set<Int> = []
    /// Nodes that send no reports.
    var mute: Set<Int> = []
    var gaps: [Int: Int] = [:]
    private let numbers: ClosedRange<Int>
    private let cluster: ClusterDescription
    private let eventLoop = EmbeddedEventLoop()
    private var gateways: [Int: Gateway] = [:]
    private var underway: [(from: Int, message: Broadcast)] = []
    private var channels: [EmbeddedChannel] = []

    init(nodeCount: Int = 3, clientHost: String = "h", settings: ClusterSettings = ClusterSettings()) {
        numbers = 1...nodeCount
        let nodes = numbers.map { (number: Int) in
            NodeDescription(
                id: NodeID(rawValue: UInt16(number)), name: "n\(number)", datacenter: number == nodeCount ? "D1" : "D\(number)",
                peer: Address(host: "peer\(number)", port: 7100), client: Address(host: clientHost, port: 7000 + number), http: nil,
                sentinel: Address(host: clientHost, port: 7300 + number))
        }
        cluster = ClusterDescription(name: "c", nodes: nodes, shards: [], settings: settings)
        for number in numbers { start(number) }
        tick(10)
    }

    deinit {
        for channel in channels { channel.close(promise: nil) }
        eventLoop.advanceTime(by: .minutes(10))
    }

    /// Starts or restarts a node, with no earlier state.
    func start(_ number: Int) {
        dead.remove(number)
        let loops = LoopSet([eventLoop])
        gateways[number] = Gateway(
            loop: Loop(0, of: loops), shared: SharedGatewayState(loops: loops, settings: cluster.settings), service: ScriptedService(),
            clientPortAddress: cluster.nodes[number - 1].client, version: "0",
            wallClockMicroseconds: { [eventLoop] in eventLoop.now.uptimeNanoseconds / 1000 },
            broadcast: { [weak self] in self?.underway.append((number, $0)) })
        observe(at: number, peers: [])
        for gateway in gateways.values { gateway.sentinelEmulation.scheduleFullStateBroadcast() }
    }

    func isolate(_ side: Int...) {
        for one in side { for other in numbers where !side.contains(other) { cuts.insert([one, other]) } }
    }

    func tick(_ count: Int = 1) {
        for _ in 0..<count {
            for number in numbers where !dead.contains(number) { observe(at: number, peers: peers(of: number)) }
            pass(ReachabilitySample.samplingInterval)
        }
    }

    func connect(to number: Int, _ entrance: ListenerKind = .client, from host: String = "192.0.2.1") throws -> Connection {
        let channel = EmbeddedChannel(handler: gateways[number].map { ClientHandler(gateway: $0, listenerKind: entrance) }, loop: eventLoop)
        let address = try SocketAddress(ipAddress: host, port: 50_000)
        channel.remoteAddress = address
        channel.connect(to: address, promise: nil)
        channels.append(channel)
        return Connection(cluster: self, channel: channel)
    }

    /// Asks each of these nodes in turn for the primary, and returns the primaries' numbers.
    func named(by asked: Int..., to host: String = "192.0.2.1") throws -> [Int] {
        try asked.map { Int(try connect(to: $0, from: host).ask("SENTINEL GET-MASTER-ADDR-BY-NAME c").suffix(1)) ?? 0 }
    }

    private func peers(of number: Int) -> [Int] { numbers.filter { $0 != number && !dead.contains($0) && !cuts.contains([$0, number]) } }

    private func observe(at number: Int, peers: [Int]) {
        gateways[number]?.sentinelEmulation.handleReachabilitySample(
            ReachabilitySample(
                cluster: cluster, ownNode: cluster.nodes[number - 1], reachablePeers: Set(peers.map { cluster.nodes[$0 - 1].id }),
                canReachMajority: 2 * (peers.count + 1) > numbers.count, unreachableShardCount: gaps[number] ?? 0,
                isNodeShuttingDown: stopping.contains(number)))
    }

    private func pass(_ time: TimeAmount) {
        eventLoop.run()
        while !underway.isEmpty {
            let (sender, message) = underway.removeFirst()
            for peer in peers(of: sender) where !mute.contains(sender) { gateways[peer]?.handleBroadcast(message) }
        }
        eventLoop.advanceTime(by: time)
    }
}
