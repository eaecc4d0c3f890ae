import DecreeGateway
import DecreePaxos
import DecreeRouting
import DecreeSharding
import NIOCore
import NIOEmbedded
import Testing

@Suite("A node for clients of Redis Cluster") struct ClusterModeTests {
    /// Node n has the port 7000 + n. The client is connected to node 1.
    private let cluster: ClusterDescription
    private let client: TestClient

    init() throws {
        var settings = ClusterSettings()
        settings.clusterMode = .emulated
        let nodes = (1...3).map {
            NodeDescription(
                id: NodeID(rawValue: UInt16($0)), name: "n\($0)", datacenter: "D\($0)", peer: Address(host: "h", port: 7100 + $0),
                client: Address(host: "h", port: 7000 + $0), http: nil)
        }
        cluster = ClusterDescription(name: "c", nodes: nodes, shards: [], settings: settings)
        client = try TestClient(settings: settings)
    }

    private func reach(_ peers: UInt16...) {
        let seen = ReachabilitySample(
            cluster: cluster, ownNode: cluster.nodes[0], reachablePeers: Set(peers.map { NodeID(rawValue: $0) }),
            canReachMajority: !peers.isEmpty,
            unreachableShardCount: 0,
            isNodeShuttingDown: false)
        for _ in 0..<15 {
            client.channel.embeddedEventLoop.advanceTime(by: ReachabilitySample.samplingInterval)
            client.gateway.sentinelEmulation.handleReachabilitySample(seen)
        }
    }

    /// The reply's values, with `ID` for each node's ID.
    private func ask(_ words: String...) throws -> String {
        try client.send(request(["CLUSTER"] + words))
        client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(100))
        let lines = try client.received().split(separator: "\r\n").filter { !$0.hasPrefix("$") }
        return lines.joined(separator: " ").replacing(/[0-9a-f]{40}/, with: "ID")
    }

    @Test func clusterModeSettingControlsInfoHelloAndClusterCommands() throws {
        let plain = try TestClient()
        for reply in try [plain.ask("CLUSTER", "SLOTS"), plain.ask("CLUSTER", "FAILOVER"), plain.ask("ASKING")] {
            #expect(reply == "-ERR This instance has cluster support disabled\r\n")
        }
        #expect(try plain.ask("INFO").contains("cluster_enabled:0"))
        let info = try client.ask("INFO")
        #expect(info.contains("redis_mode:cluster") && info.contains("cluster_enabled:1"))
        #expect(try client.ask("HELLO").contains("mode\r\n$7\r\ncluster") && client.ask("ASKING") == "+OK\r\n")
        #expect(try ask("SLOTS").hasPrefix("-CLUSTERDOWN") && ask("FAILOVER").hasSuffix("use decree apply"))
    }

    @Test(arguments: [("123456789", 12739), ("", 0), ("a{123456789}{b}", 12739), ("foo", 12182), ("foo{}{bar}", 8363)])
    func keySlotsMatchRedis(key: String, slot: Int) throws { #expect(try ask("KEYSLOT", key) == ":\(slot)") }

    @Test func clusterCommandsShowOnePrimaryWithAllSlotsAndItsReplicas() throws {
        reach(2, 3)
        #expect(try ask("SLOTS") == "*1 *5 :0 :16383 *4 h :7001 ID *0 *4 h :7002 ID *0 *4 h :7003 ID *0")
        reach(3)
        #expect(try ask("SLOTS") == "*1 *4 :0 :16383 *4 h :7001 ID *0 *4 h :7003 ID *0")
        let lines = [
            "ID h:7001@7101 myself,master - 0 0 1 connected 0-16383", "ID h:7002@7102 slave,fail ID 0 0 1 disconnected",
            "ID h:7003@7103 slave ID 0 0 1 connected",
        ]
        #expect(try ask("NODES") == lines.joined(separator: "\n") + "\n")
        let id = String(try client.ask("CLUSTER", "MYID").split(separator: "\r\n")[1])
        #expect(try ask("REPLICAS", id) == "*2 \(lines[1]) \(lines[2])")
        #expect(try ask("REPLICAS", "x") == "-ERR Unknown node x")
        #expect(try ask("SHARDS").hasPrefix("*1 *4 slots *2 :0 :16383 nodes *3 *14 id ID port :7001 ip h endpoint h role master"))
    }

    @Test(arguments: [false, true]) func isolatedNodeRedirectsOnlyHostsThatFetchedSlotMap(hasMap: Bool) throws {
        reach(2, 3)
        #expect(try ask("INFO").hasPrefix("cluster_state:ok"))
        if hasMap { _ = try ask("SLOTS") }
        reach()
        #expect(try TestClient(beside: client).ask("CLUSTER", "INFO").contains("cluster_state:fail"))
        #expect(try TestClient(beside: client).ask("SET", "foo", "1") == (hasMap ? "-MOVED 12182 h:7002\r\n" : "+OK\r\n"))
        #expect(try TestClient(beside: client).ask("DBSIZE").hasPrefix(hasMap ? "-CLUSTERDOWN" : ":1"))
    }

    @Test func writeAfterREADONLYGetsMOVEDInClusterMode() throws {
        reach(2, 3)
        let (promoted, replica) = (try TestClient(beside: client), try TestClient(beside: client))
        _ = try [promoted.ask("READONLY"), replica.ask("READONLY")]
        #expect(try promoted.ask("SET", "foo", "1") == "+OK\r\n")
        _ = try ask("SLOTS")
        #expect(try [promoted.ask("INCR", "foo"), promoted.ask("INCR", "foo")] == ["-MOVED 12182 h:7001\r\n", ":2\r\n"])
        reach()
        #expect(try [replica.ask("INCR", "foo"), replica.ask("GET", "foo")] == ["-MOVED 12182 h:7002\r\n", "$1\r\n2\r\n"])
    }

    @Test func pubsubNumsubCountsSubscribersOnPromotedReplica() throws {
        reach(2, 3)
        let (subscriber, promoted) = (try TestClient(beside: client), try TestClient(beside: client))
        _ = try [subscriber.ask("SUBSCRIBE", "c"), promoted.ask("READONLY"), ask("SLOTS")]
        #expect(try promoted.ask("PUBSUB", "NUMSUB", "c").hasSuffix(":1\r\n"))
    }

    @Test func clusterSlotsWaitsForSuccessorOfDeadPrimary() throws {
        let nodes = SentinelCluster(settings: cluster.settings)
        try nodes.connect(to: 1).ask("CLUSTER SLOTS")
        nodes.dead = [1]
        nodes.tick()
        let asking = try nodes.connect(to: 2)
        try asking.send("CLUSTER SLOTS")
        nodes.tick(5)
        #expect(try asking.received().contains(":16383 *4 h :7003"))
    }

    @Test func readonlyIsIgnoredAndSubscribersAreCountedOnlyOnPrimary() throws {
        reach(2, 3)
        let subscriber = try TestClient(beside: client)
        _ = try [subscriber.ask("SUBSCRIBE", "c"), client.ask("READONLY")]
        #expect(try client.ask("PUBSUB", "NUMSUB", "c").hasSuffix(":0\r\n"))
        _ = try [client.ask("DBSIZE"), ask("SLOTS"), client.ask("DBSIZE"), client.ask("READONLY"), client.ask("DBSIZE")]
        #expect(client.service.requests == [true, false, false].map { ServiceRequest.totalKeyCount(isLocal: $0) })
        #expect(try client.ask("PUBSUB", "NUMSUB", "c").hasSuffix(":1\r\n"))
    }
}
