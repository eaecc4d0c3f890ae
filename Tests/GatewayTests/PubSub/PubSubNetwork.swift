import DecreeGateway
import DecreePaxos
import DecreeRESP
import DecreeRESPWriter
import DecreeRandomness
import DecreeShardState
import NIOCore
import NIOEmbedded

/// Gateways with their Pub/Sub exchanges, and a faulty network between them, in virtual time. Nodes are numbered from 0.
final class PubSubNetwork {
    /// A client of each node. Nil while the node is down.
    private(set) var nodes: [TestClient?]
    var random: SplitMix64
    /// The probability, in thousandths, of each of loss, duplication and a long delay.
    var faultsPerMille = 0
    var cuts: Set<Set<Int>> = []
    private(set) var sent: [(message: Broadcast, from: Int, to: Int)] = []
    private var inFlight: [(message: Broadcast, from: Int, to: Int, due: Int)] = []
    private var milliseconds = 0
    private let limits: PubSubLimits

    init(count: Int = 3, seed: UInt64 = 0, limits: PubSubLimits = PubSubLimits()) throws {
        nodes = Array(repeating: nil, count: count)
        random = SplitMix64(seed: seed)
        self.limits = limits
        for node in 0..<count { try start(node) }
        reportStreams()
    }

    deinit { for node in nodes.indices { kill(node) } }

    static func id(_ node: Int) -> NodeID { NodeID(rawValue: UInt16(node + 1)) }

    subscript(node: Int) -> TestClient {
        guard let client = nodes[node] else { fatalError("node \(node) is down") }
        return client
    }

    func kill(_ node: Int) {
        nodes[node]?.gateway.pubSub = nil
        nodes[node]?.channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        nodes[node] = nil
    }

    func start(_ node: Int) throws {
        kill(node)
        let client = try TestClient()
        client.channel.embeddedEventLoop.advanceTime(by: .seconds(Int64(1 + random.number(below: 1000 as Int))))
        client.gateway.pubSub = PubSubExchange(
            client.gateway, ownNodeID: Self.id(node), ownProcessID: random.next(), limits: limits,
            send: { [unowned self] in send($0, from: node, to: Int($1.rawValue) - 1) })
        client.gateway.pubSub?.setPeers(nodes: nodes.indices.map(Self.id))
        nodes[node] = client
        for other in neighbours(of: node) { self[other].gateway.pubSub?.restartProbesOfAllPeers() }
    }

    /// Tells each node which peers it can reach directly, given the current cuts and dead nodes.
    func reportStreams() {
        for node in nodes.indices { nodes[node]?.gateway.pubSub?.directConnectionsChanged(to: neighbours(of: node).map(Self.id)) }
    }

    func cut(_ links: Set<Set<Int>>) {
        cuts = links
        reportStreams()
    }

    func subscriber(at node: Int, _ words: String...) throws -> TestClient {
        let client = try TestClient(beside: self[node])
        try client.send(request(words))
        _ = try client.received()
        return client
    }

    func count(of channel: String, at node: Int) throws -> Int? {
        Int(try self[node].ask("PUBSUB", "NUMSUB", channel).split(separator: "\r\n").last?.dropFirst() ?? "")
    }

    func run(milliseconds span: Int) {
        for _ in 0..<span / 20 {
            milliseconds += 20
            for node in nodes { node?.channel.embeddedEventLoop.advanceTime(by: .milliseconds(20)) }
            let due = inFlight.filter { $0.due <= milliseconds }
            inFlight.removeAll { $0.due <= milliseconds }
            for packet in due where !cuts.contains([packet.from, packet.to]) { nodes[packet.to]?.gateway.handleBroadcast(packet.message) }
        }
    }

    private func neighbours(of node: Int) -> [Int] {
        nodes.indices.filter { $0 != node && nodes[$0] != nil && !cuts.contains([node, $0]) }
    }

    private func isFaulty() -> Bool { random.number(below: 1000 as Int) < faultsPerMille }

    private func send(_ message: Broadcast, from: Int, to: Int) {
        sent.append((message, from, to))
        for _ in 0..<(isFaulty() ? 2 : 1) where !isFaulty() {
            let delay: Int = isFaulty() ? random.number(below: 2000) : 0
            inFlight.append((message, from, to, milliseconds + delay))
        }
    }
}

extension TestClient {
    /// The payloads of the new messages, and "lost" for the error about a loss.
    func payloads() throws -> [String] {
        var reader = ReplyReader()
        try receivedBytes().withUnsafeBytes { reader.append($0) }
        var payloads: [String] = []
        while let reply = try reader.next() {
            let last = String(decoding: reply.bytes(as: .resp2), as: UTF8.self).split(separator: "\r\n").last ?? ""
            payloads.append(last.hasPrefix("-ERR messages from another node were lost") ? "lost" : String(last))
        }
        return payloads
    }
}
