import DecreeGateway
import DecreeRandomness
import DecreeShardState
import NIOCore
import NIOEmbedded
import Testing

@Suite("A node as a Sentinel") struct SentinelTests {
    @Test func eachClientHostGetsTheFirstNodeItAskedAsPrimary() throws {
        let cluster = SentinelCluster()
        #expect(try cluster.named(by: 2, 1, 3) == [2, 2, 2])
        #expect(try cluster.named(by: 3, 2, 1, to: "192.0.2.2") == [3, 3, 3])
        #expect(try cluster.named(by: 1, 2, 3, to: "127.0.0.1") == [1, 2, 3], "these are three machines")
        #expect(try cluster.connect(to: 1).ask("SENTINEL GET-MASTER-ADDR-BY-NAME other") == "*-1")
    }

    @Test func concurrentQueriesFromOneHostGetSamePrimary() throws {
        let cluster = SentinelCluster()
        let connections = try (1...3).map { try cluster.connect(to: $0) }
        for connection in connections { try connection.send("SENTINEL GET-MASTER-ADDR-BY-NAME c") }
        #expect(try Set(connections.map { try $0.received() }) == ["*2 h 7001"])
    }

    @Test func primaryOfSubscribedClientFailsBackOnlyAfterSentinelReset() throws {
        let cluster = SentinelCluster()
        _ = try cluster.named(by: 1) + cluster.named(by: 2, to: "192.0.2.2")
        let listeners = [try cluster.connect(to: 2), try cluster.connect(to: 2, from: "192.0.2.2")]
        for listener in listeners { try listener.ask("SUBSCRIBE +switch-master") }
        cluster.dead = [1]
        cluster.tick(3)
        #expect(try cluster.named(by: 2, 3) == [3, 3])
        cluster.start(1)
        let early = try cluster.connect(to: 1)
        try early.send("SENTINEL GET-MASTER-ADDR-BY-NAME c")
        cluster.tick(50)
        #expect(try early.received() == "*2 h 7003")
        #expect(try cluster.named(by: 1, 2, 3) == [3, 3, 3])
        #expect(try listeners.map { try $0.received() } == ["*3 message +switch-master c h 7001 h 7003", ""])
        #expect(try cluster.connect(to: 3).ask("SENTINEL RESET *") == ":1")
        #expect(try cluster.named(by: 1, 2, 3) == [1, 1, 1])
        #expect(try listeners[0].received().hasSuffix("c h 7003 h 7001"))
    }

    @Test(arguments: ["asks its home", "asks all", "listens", "asks the Sentinel port"])
    func primaryFailsBackUnlessClientsWouldSeeAFailover(habit: String) throws {
        let cluster = SentinelCluster()
        _ = try cluster.named(by: 1)
        if habit == "listens" { try cluster.connect(to: 2).ask("SUBSCRIBE +switch-master") }
        cluster.dead = [1]
        cluster.tick(200)
        cluster.start(1)
        for _ in 0..<10 {
            cluster.tick(30)
            try cluster.connect(to: 1, habit == "asks the Sentinel port" ? .sentinel : .client).ask("SENTINEL MASTERS")
            if habit == "asks all" { _ = try cluster.named(by: 2) }
        }
        #expect(try Set(cluster.named(by: 2, 3, 1)) == [habit == "asks its home" ? 1 : 3])
    }

    @Test func primaryAssignmentIsRelayedAroundABrokenLink() throws {
        let cluster = SentinelCluster()
        cluster.cuts = [[1, 2]]
        _ = try cluster.named(by: 1)
        cluster.tick(5)
        #expect(try cluster.connect(to: 2, .sentinel).ask("INFO").contains("address=h:7001"))
    }

    @Test func nodeAdoptsPrimaryAssignmentThatItMissed() throws {
        let cluster = SentinelCluster()
        cluster.mute = [1]
        _ = try cluster.named(by: 1)
        cluster.mute = []
        #expect(try cluster.named(by: 2, 3, 1) == [1, 1, 1])
    }

    @Test(arguments: 2...5) func isolatedNodeDoesNotKeepNamingDeadPrimary(primary: Int) throws {
        let cluster = SentinelCluster(nodeCount: 5)
        _ = try cluster.named(by: primary)
        let listener = try cluster.connect(to: 1)
        try listener.ask("SUBSCRIBE +switch-master")
        cluster.isolate(1)
        cluster.dead = [primary]
        var named: Set<Int> = []
        for _ in 0..<6 {
            cluster.tick(10)
            named.formUnion(try cluster.named(by: 1))
        }
        #expect(!named.isSubset(of: [1, primary]))
        #expect(try listener.received() == "")
    }

    @Test func stoppingPrimaryFailsOverImmediately() throws {
        let cluster = SentinelCluster()
        _ = try cluster.named(by: 2)
        let writer = try cluster.connect(to: 2)
        cluster.stopping = [2]
        cluster.tick()
        #expect(try cluster.named(by: 1, 2, 3) == [1, 1, 1])
        #expect(writer.channel.isActive)
    }

    @Test func primaryChangesInPartitionOnlyIfAnotherNodeReachesMoreShards() throws {
        let cluster = SentinelCluster()
        cluster.cuts = [[1, 2]]
        cluster.tick(10)
        #expect(try cluster.named(by: 2, 1, 3) == [2, 2, 2])
        cluster.gaps = [1: 1, 2: 1, 3: 1]
        cluster.tick(100)
        #expect(try cluster.named(by: 2, 1, 3) == [2, 2, 2])
        cluster.gaps = [2: 1]
        cluster.tick(50)
        #expect(try cluster.named(by: 2, 1, 3) == [1, 1, 1])
        #expect(try cluster.connect(to: 2).ask("SENTINEL CKQUORUM c").hasPrefix("-NOQUORUM"))
    }

    @Test func peerWithoutHealthReportIsEligibleAsPrimary() throws {
        let cluster = SentinelCluster()
        cluster.mute = [2, 3]
        cluster.start(1)
        cluster.tick(12)
        #expect(try cluster.named(by: 1) == [1])
        cluster.stopping = [1]
        cluster.tick()
        #expect(try cluster.named(by: 1) == [3])
    }

    @Test(arguments: UInt64(1)...20) func nodesAgreeOnStableLivePrimaryAfterRandomFaults(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let cluster = SentinelCluster(nodeCount: 5)
        for _ in 0..<20 {
            let node = Int.random(in: 1...5, using: &random)
            switch Int.random(in: 0..<5, using: &random) {
            case 0: cluster.isolate(node, Int.random(in: 1...5, using: &random))
            case 1: cluster.cuts.insert([node, Int.random(in: 1...5, using: &random)])
            case 2: cluster.cuts = []
            case 3: cluster.start(node)
            default: _ = try cluster.named(by: node)
            }
            cluster.tick(Int.random(in: 0...8, using: &random))
        }
        cluster.cuts = []
        cluster.dead = [5]
        cluster.tick(20)
        let named = Set(try cluster.named(by: 1, 2, 3, 4))
        #expect(named.count == 1 && named.isSubset(of: [1, 2, 3, 4]))
        cluster.start(5)
        cluster.tick(20)
        #expect(try Set(cluster.named(by: 5, 4, 3, 2, 1)) == named)
    }

    @Test func isolatedNodeStopsBeingPrimaryAfterTwoTicks() throws {
        let cluster = SentinelCluster()
        cluster.isolate(1)
        cluster.tick()
        #expect(try cluster.named(by: 1) == [1])
        for _ in 0..<50 {
            cluster.tick()
            #expect(try cluster.named(by: 1) == [3])
        }
        #expect(try cluster.connect(to: 1).ask("SENTINEL CKQUORUM c").hasPrefix("-NOQUORUM"))
        cluster.cuts = []
        cluster.tick(2)
        #expect(try cluster.named(by: 1, to: "192.0.2.2") == [1])
    }

    @Test func isolatedNodeNeverReportsMinorityOrDeadPeerAsPrimary() throws {
        let cluster = SentinelCluster(nodeCount: 5)
        cluster.isolate(1, 5)
        cluster.tick(5)
        #expect(try cluster.named(by: 1) == [2])
        cluster.cuts = []
        cluster.dead = [5]
        cluster.tick(50)
        cluster.isolate(1)
        cluster.tick(2)
        #expect(try cluster.named(by: 1) == [2])
    }

    @Test func isolatedNodeReportsDifferentPeersAsPrimaryInTurn() throws {
        let cluster = SentinelCluster(nodeCount: 5)
        cluster.isolate(1)
        cluster.tick(2)
        #expect(try cluster.named(by: 1) == [5])
        cluster.tick(20)
        #expect(try cluster.named(by: 1) == [2])
    }

    @Test func switchMasterIsPublishedOnNodeDeathAndMajorityLoss() throws {
        let cluster = SentinelCluster()
        let listener = try cluster.connect(to: 1)
        try listener.ask("SUBSCRIBE +switch-master")
        cluster.dead = [2]
        cluster.tick(3)
        #expect(try listener.received().hasSuffix("c h 7002 h 7001"))
        cluster.isolate(1)
        cluster.tick(2)
        #expect(try listener.received().hasSuffix("c h 7001 h 7003"))
    }

    @Test func sentinelRepliesHaveNoWildcardAddress() throws {
        let cluster = SentinelCluster(clientHost: "0.0.0.0")
        for node in 1...3 { #expect(try cluster.connect(to: node).ask("SENTINEL GET-MASTER-ADDR-BY-NAME c") == "*2 peer1 7001") }
        #expect(try cluster.connect(to: 1).ask("SENTINEL SENTINELS c").contains("ip peer2 port 7302"))
        #expect(try cluster.connect(to: 1).ask("SENTINEL REPLICAS c").contains("ip peer2 port 7002"))
    }

    @Test func sentinelPortRefusesDataCommandsAndClosesWithoutMajority() throws {
        let cluster = SentinelCluster()
        let sentinel = try cluster.connect(to: 1, .sentinel)
        #expect(try sentinel.ask("INFO server").contains("redis_mode:sentinel"))
        #expect(try sentinel.ask("ROLE") == "*2 sentinel *1 c")
        #expect(try sentinel.ask("GET a").hasPrefix("-ERR unknown command"))
        try sentinel.ask("PSUBSCRIBE *")
        #expect(try cluster.connect(to: 1).ask("PUBLISH news 1") == ":0")
        cluster.dead = [2]
        cluster.tick(3)
        #expect(try sentinel.received().contains("+sdown slave h:7002 h 7002 @ c h 7001"))
        #expect(try cluster.connect(to: 1, .sentinel).ask("SENTINEL SLAVES c").contains("s_down,slave"))
        #expect(try cluster.connect(to: 1, .sentinel).ask("SENTINEL REPLICAS c").ranges(of: "s-down-time").count == 1)
        cluster.isolate(1)
        cluster.tick(2)
        #expect(!sentinel.channel.isActive)
        #expect(try cluster.connect(to: 1, .sentinel).ask("SENTINEL MASTERS") == "")
    }

    @Test func otherNodesReportReplicaRoleToHostThatQueriedSentinelReplicas() throws {
        let cluster = SentinelCluster()
        try cluster.connect(to: 1).ask("SENTINEL REPLICAS c")
        #expect(try cluster.connect(to: 2).ask("ROLE").contains("master"))
        let sentinel = try cluster.connect(to: 1, .sentinel)
        try sentinel.ask("SENTINEL REPLICAS c")
        cluster.tick(300)
        #expect(try cluster.connect(to: 2).ask("ROLE") == "*5 slave h :7001 connected :0")
        #expect(try cluster.connect(to: 1).ask("ROLE").contains("master"))
        #expect(try cluster.connect(to: 2, from: "192.0.2.2").ask("ROLE").contains("master"))
        #expect(try cluster.connect(to: 2).ask("CLIENT SETINFO lib-name SE.Redis\r\nROLE").contains("master"))
        try sentinel.ask("QUIT")
        sentinel.channel.close(promise: nil)
        cluster.tick(200)
        #expect(try cluster.connect(to: 2).ask("ROLE").contains("master"))
    }

    @Test func failoverDisconnectsStackExchangeClientFromPromotedReplica() throws {
        let cluster = SentinelCluster()
        try cluster.connect(to: 1, .sentinel).ask("SENTINEL MASTERS\r\nINFO replication")
        let replicas = [try cluster.connect(to: 2), try cluster.connect(to: 3)]
        for replica in replicas {
            #expect(try replica.ask("CLIENT SETINFO lib-name SE.Redis\r\nSENTINEL MASTERS").hasPrefix("+OK -ERR"))
            #expect(try replica.ask("ROLE").contains("slave"))
        }
        cluster.dead = [1]
        cluster.tick(10)
        #expect(replicas.map(\.channel.isActive) == [true, false])
    }

    @Test(arguments: ["+switch-master", "-sdown"]) func clientsCannotPublishToSentinelChannels(channel: String) throws {
        let listener = try TestClient()
        let other = try TestClient(beside: listener)
        _ = try listener.ask("SUBSCRIBE", channel) + listener.ask("PSUBSCRIBE", "*")
        #expect(try other.ask("PUBLISH", channel, "x").contains("reserved for Sentinel"))
        try other.send("MULTI\r\nSET a 1\r\nPUBLISH \(channel) x\r\nEXEC\r\n")
        #expect(try other.received().contains("reserved for Sentinel"))
        #expect(try listener.received() == "")
        #expect(try other.ask("PUBLISH", "+15550100", "x") == ":1\r\n")
    }

    @Test(arguments: [false, true]) func isolatedNodeDisconnectsOnlyWritersThatUsedSentinel(hasAsked: Bool) throws {
        let cluster = SentinelCluster()
        let sentinel = try cluster.connect(to: 1)
        if hasAsked { try sentinel.ask("SENTINEL MASTERS") }
        let (writer, reader) = (try cluster.connect(to: 1), try cluster.connect(to: 1))
        try reader.ask("READONLY")
        cluster.isolate(1)
        cluster.tick(2)
        #expect(writer.channel.isActive != hasAsked && reader.channel.isActive && sentinel.channel.isActive)
        #expect(try cluster.connect(to: 1).ask("SET a 1").hasPrefix(hasAsked ? "-READONLY" : "+OK"))
    }
}
