import DecreeGateway
import DecreeShardState
import Testing

@Suite("Pub/Sub between nodes")
struct ClusterPubSubTests {
    @Test func everyNodeCountsSubscribersOfAllNodes() throws {
        let network = try PubSubNetwork()
        let plain = try (0..<3).map { try network.subscriber(at: $0, "SUBSCRIBE", "news") }
        #expect(try network.count(of: "news", at: 0) == 1)
        let patterns = try (0..<2).map { try network.subscriber(at: $0, "PSUBSCRIBE", "n*", "\($0)*") }
        let sharded = try network.subscriber(at: 1, "SSUBSCRIBE", "news")
        network.run(milliseconds: 20)
        for node in 0..<3 {
            #expect(try network.count(of: "news", at: node) == 3)
            #expect(try network[node].ask("PUBSUB", "NUMPAT") == ":3\r\n")
            for word in ["CHANNELS", "SHARDCHANNELS"] { #expect(try network[node].ask("PUBSUB", word) == "*1\r\n$4\r\nnews\r\n") }
        }
        #expect(try network[2].ask("INFO", "stats").contains("pubsub_patterns:0\r\n"))
        try network[2].send("PUBLISH news a\r\nSPUBLISH news b\r\nMULTI\r\nPUBLISH news c\r\nEXEC\r\n")
        #expect(try network[2].received() == ":5\r\n:1\r\n+OK\r\n+QUEUED\r\n*1\r\n:5\r\n")
        network.run(milliseconds: 20)
        for client in plain + patterns { #expect(try client.payloads() == ["a", "c"]) }
        #expect(try sharded.payloads() == ["b"])
        _ = try plain[0].ask("UNSUBSCRIBE")
        _ = try plain[1].ask("RESET")
        _ = try patterns[0].ask("QUIT")
        network.run(milliseconds: 20)
        #expect(try network[2].ask("PUBLISH", "news", "d") == ":2\r\n")
    }

    @Test func idleNodesSendNothing() throws {
        let network = try PubSubNetwork()
        network.run(milliseconds: 1000)
        #expect(network.sent.isEmpty)
        let client = try network.subscriber(at: 1, "SUBSCRIBE", "news")
        _ = try network[0].ask("PUBLISH", "news", "before the count has come")
        network.run(milliseconds: 1000)
        let count = network.sent.count
        network.run(milliseconds: 5000)
        #expect(network.sent.count == count)
        #expect(try client.payloads().count == 1)
    }

    @Test func subscriberCountsDropDeadRestartedAndRemovedNodes() throws {
        let network = try PubSubNetwork(count: 4)
        let clients = try (0..<4).map { try network.subscriber(at: $0, "SUBSCRIBE", "news") }
        network.run(milliseconds: 1000)
        try network.start(3)
        network.reportStreams()
        network.run(milliseconds: 400)
        for node in 0..<4 { #expect(try network.count(of: "news", at: node) == 3) }
        network.kill(2)
        network.reportStreams()
        network.run(milliseconds: 1200)
        #expect(try network.count(of: "news", at: 0) == 2)
        network[0].gateway.pubSub?.setPeers(nodes: [0, 3].map(PubSubNetwork.id))
        #expect(try network.count(of: "news", at: 0) == 1)
        #expect(try clients[0].payloads() == [])
    }

    @Test func messagesAreRelayedAroundCutLink() throws {
        let network = try PubSubNetwork(count: 6)
        let client = try network.subscriber(at: 1, "SUBSCRIBE", "news")
        for number in 0..<80 {
            network.run(milliseconds: 100)
            if number == 10 { network.cuts = [[0, 1], [2, 1], [3, 1], [4, 1]] }
            if number == 30 { network.reportStreams() }
            #expect(try network[0].ask("PUBLISH", "news", "\(number)") == ":1\r\n")
        }
        network.run(milliseconds: 40)
        #expect(try client.payloads() == (0..<80).map { "\($0)" })
    }

    @Test(arguments: [5, 40]) func anIsolatedSubscriberGetsTheMessagesOrAnError(seconds: Int) throws {
        let network = try PubSubNetwork()
        let early = try network.subscriber(at: 1, "PSUBSCRIBE", "n*")
        let other = try network.subscriber(at: 1, "SUBSCRIBE", "other")
        network.run(milliseconds: 1000)
        network.cut([[0, 1], [2, 1]])
        _ = try network[0].ask("PUBLISH", "news", "first")
        network.run(milliseconds: seconds * 1000)
        let late = try network.subscriber(at: 1, "SUBSCRIBE", "news")
        #expect(try network[0].ask("PUBLISH", "news", "second") == ":0\r\n")
        network.cut([])
        network.run(milliseconds: 1000)
        #expect(try early.payloads() == (seconds == 5 ? ["first", "second"] : ["lost"]))
        #expect(early.isConnected == (seconds == 5))
        #expect(try late.payloads() == ["second"])
        #expect(try other.payloads() == [])
        #expect(try network.count(of: "other", at: 0) == 1)
    }

    @Test func massMessageLossDropsSubscribersExceptOnNodeLocalChannels() throws {
        var limits = PubSubLimits()
        limits.backlogBytesMax = 1
        limits.lossReportBytesMax = 100
        let network = try PubSubNetwork(count: 2, limits: limits)
        let any = try network.subscriber(at: 1, "SUBSCRIBE", "0")
        let own = try network.subscriber(at: 1, "SUBSCRIBE", "+switch-master", "__keyevent@0__:del")
        network.cut([[0, 1]])
        for number in 0..<20 { _ = try network[0].ask("PUBLISH", "\(number)", "x") }
        network.run(milliseconds: 100)
        network.cut([])
        network.run(milliseconds: 1000)
        #expect(try any.payloads() == ["lost"])
        #expect(try own.payloads() == [])
    }

    @Test func restartedNodeGetsSubscriberCountsLargerThanBacklog() throws {
        var limits = PubSubLimits()
        limits.backlogBytesMax = 1000
        limits.sendWindowBytes = 1000
        let network = try PubSubNetwork(count: 2, limits: limits)
        let client = try TestClient(beside: network[0])
        try client.send(request(["SUBSCRIBE"] + (0..<1000).map { String(repeating: "x", count: 300) + "\($0)" }))
        network.run(milliseconds: 1000)
        try network.start(1)
        network.reportStreams()
        network.run(milliseconds: 1000)
        #expect(try network[1].ask("PUBSUB", "CHANNELS").hasPrefix("*1000\r\n"))
    }

    @Test func damagedPacketsNeverTrap() throws {
        let network = try PubSubNetwork(count: 2)
        let client = try network.subscriber(at: 0, "PSUBSCRIBE", "n*")
        network.kill(1)
        network.reportStreams()
        _ = try network[0].ask("PUBLISH", "news", "a")
        network.run(milliseconds: 31_000)
        try network.start(1)
        network.reportStreams()
        network.run(milliseconds: 1000)
        for case (.pubSub(let bytes), _, let node) in network.sent {
            for index in bytes.indices {
                var damaged = bytes
                for place in index..<min(index + 8, bytes.count) { damaged[place] = 0xFF }
                for packet in [damaged, Array(bytes[..<index])] { network[node].gateway.handleBroadcast(.pubSub(packet)) }
            }
        }
        network.run(milliseconds: 200)
        #expect(try client.payloads().first == "a")
    }
}
