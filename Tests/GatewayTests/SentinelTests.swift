import Gateway
import NIOCore
import Paxos
import ShardState
import Sharding
import Testing

@Suite("A node as a Sentinel") struct SentinelTests {
    /// Node n has the port 7000 + n. The first and the last are in one datacenter.
    private struct Watch {
        let client: TestClient
        let cluster: ClusterDescription
        var choice = SentinelChoice()
        var now = NIODeadline.uptimeNanoseconds(0)

        init(nodeCount: Int) throws {
            client = try TestClient()
            let nodes = (1...nodeCount).map {
                NodeDescription(
                    id: NodeID(rawValue: UInt16($0)), name: "n\($0)", datacenter: $0 == nodeCount ? "D1" : "D\($0)",
                    peer: Address(host: "h", port: 7100 + $0), client: Address(host: "h", port: 7000 + $0), http: nil)
            }
            cluster = ClusterDescription(name: "c", nodes: nodes, shards: [], settings: ClusterSettings())
        }

        mutating func tick(_ count: Int = 1, reaching nodes: UInt16...) {
            for _ in 0..<count {
                now = now + SentinelChoice.interval
                let (reached, hasMajority) = (Set(nodes.map { NodeID(rawValue: $0) }), 2 * (nodes.count + 1) > cluster.nodes.count)
                client.gateway.sentinelClients.use(
                    choice.view(of: cluster, at: cluster.nodes[0], reached: reached, hasMajority: hasMajority, now: now))
            }
        }

        var named: String { get throws { String(try client.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "c").dropLast().suffix(4)) } }
    }

    @Test func itNamesItselfUntilItHasMissedTheMajorityTwice() throws {
        var watch = try Watch(nodeCount: 3)
        watch.tick(reaching: 2)
        watch.tick(reaching: 2, 3)
        watch.tick()
        #expect(try watch.named == "7001")
        for _ in 0..<50 {
            watch.tick()
            #expect(try watch.named == "7003")
        }
        #expect(try watch.client.ask("SENTINEL", "CKQUORUM", "c").hasPrefix("-NOQUORUM"))
        #expect(try watch.client.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "other") == "*-1\r\n")
        watch.tick(reaching: 2)
        #expect(try watch.named == "7001")
    }

    @Test func itNamesNoNodeOfItsOwnMinorityAndNoneThatWasDeadBefore() throws {
        var watch = try Watch(nodeCount: 5)
        watch.tick(reaching: 2, 3, 4, 5)
        watch.tick(2, reaching: 5)
        #expect(try watch.named == "7002")
        watch.tick(50, reaching: 2, 3, 4)
        watch.tick(2)
        #expect(try watch.named == "7002")
    }

    @Test func peersThatMayBeDeadTakeTurns() throws {
        var watch = try Watch(nodeCount: 5)
        watch.tick(reaching: 2, 3, 4, 5)
        watch.tick(2)
        #expect(try watch.named == "7005")
        watch.tick(20)
        #expect(try watch.named == "7002")
    }

    @Test func subscribersLearnOfADeadNodeAndOfTheLossOfTheMajority() throws {
        var watch = try Watch(nodeCount: 3)
        watch.tick(reaching: 2, 3)
        _ = try watch.client.ask("SUBSCRIBE", "+switch-master")
        watch.tick(reaching: 3)
        #expect(try watch.client.received().hasSuffix("c h 7002 h 7001\r\n"))
        watch.tick(2)
        #expect(try watch.client.received().hasSuffix("c h 7001 h 7003\r\n"))
    }

    @Test(arguments: ["+switch-master", "-sdown"]) func noClientPublishesASentinelsEvent(channel: String) throws {
        let listener = try TestClient()
        let other = try TestClient(beside: listener)
        _ = try listener.ask("SUBSCRIBE", channel) + listener.ask("PSUBSCRIBE", "*")
        #expect(try other.ask("PUBLISH", channel, "x").contains("reserved for Sentinel"))
        try other.send("MULTI\r\nSET a 1\r\nPUBLISH \(channel) x\r\nEXEC\r\n")
        #expect(try other.received().contains("reserved for Sentinel"))
        listener.gateway.received(.published(Publication(channel: Array(channel.utf8), payload: [])))
        #expect(try listener.received() == "")
        #expect(try other.ask("PUBLISH", "+15550100", "x") == ":1\r\n")
    }

    @Test(arguments: [false, true]) func onlyTheHostsOfSentinelClientsAreSentAway(hasAsked: Bool) throws {
        var watch = try Watch(nodeCount: 3)
        watch.tick(reaching: 2, 3)
        if hasAsked { _ = try watch.named }
        let (writer, reader) = (try TestClient(beside: watch.client), try TestClient(beside: watch.client))
        _ = try reader.ask("READONLY")
        watch.tick(2)
        watch.client.gateway.sentinelClients.sendAway()
        _ = try writer.received()
        #expect(writer.isConnected != hasAsked && reader.isConnected && watch.client.isConnected)
        #expect(try TestClient(beside: watch.client).ask("SET", "a", "1").hasPrefix(hasAsked ? "-READONLY" : "+OK"))
    }
}
