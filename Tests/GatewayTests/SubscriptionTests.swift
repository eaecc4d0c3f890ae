import DecreeGateway
import DecreeShardState
import Testing

@Suite struct SubscriptionTests {
    @Test func patternsWithAnyPrefixOrSuffixMatchUntilUnsubscribed() throws {
        let publisher = try TestClient()
        let subscriber = try TestClient(beside: publisher)
        let long = String(repeating: "n", count: 70)
        let patterns = ["*s", "n*", "n?ws", "ne[a-z]s", "n\\ews", "news", "newsx*", "x*", long + "a*", long + "b*"]
        for pattern in patterns { _ = try subscriber.ask("PSUBSCRIBE", pattern) }
        for (channel, count) in [("news", 6), ("n", 1), ("", 0), (long + "a", 2), (long + "c", 1)] {
            #expect(try publisher.ask("PUBLISH", channel, "m") == ":\(count)\r\n")
        }
        _ = try subscriber.ask("PUNSUBSCRIBE", "n*", "news", "never*")
        #expect(try publisher.ask("PUBLISH", "news", "m") == ":4\r\n")
        _ = try subscriber.ask("PSUBSCRIBE", "*ab", "*ba", "*a" + long, "*b" + long)
        _ = try subscriber.ask("PUNSUBSCRIBE", "*s")
        for (channel, count) in [("cab", 1), ("abc", 0), ("ca" + long, 1), ("c" + long, 0), ("as", 0)] {
            #expect(try publisher.ask("PUBLISH", channel, "m") == ":\(count)\r\n")
        }
    }

    /// A message, encoded in RESP2.
    private func message(_ parts: String...) -> String { String(decoding: request(parts), as: UTF8.self) }

    @Test func publishReachesChannelAndPatternSubscribers() throws {
        let publisher = try TestClient()
        let (one, both) = (try TestClient(beside: publisher), try TestClient(beside: publisher))
        #expect(
            try one.ask("SUBSCRIBE", "news", "other")
                == "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n*3\r\n$9\r\nsubscribe\r\n$5\r\nother\r\n:2\r\n")
        #expect(try both.ask("SUBSCRIBE", "news") == "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n")
        #expect(try both.ask("PSUBSCRIBE", "n*") == "*3\r\n$10\r\npsubscribe\r\n$2\r\nn*\r\n:2\r\n")
        #expect(try publisher.ask("PUBLISH", "news", "hello") == ":3\r\n")
        #expect(try one.received() == message("message", "news", "hello"))
        #expect(try both.received() == message("message", "news", "hello") + message("pmessage", "n*", "news", "hello"))
        #expect(try publisher.ask("PUBLISH", "empty", "hello") == ":0\r\n")
        #expect(try one.ask("UNSUBSCRIBE", "news") == "*3\r\n$11\r\nunsubscribe\r\n$4\r\nnews\r\n:1\r\n")
        #expect(try publisher.ask("PUBLISH", "news", "again") == ":2\r\n")
        #expect(try one.received() == "")
    }

    @Test func shardChannelsAreSeparateFromPlainChannels() throws {
        let publisher = try TestClient()
        let client = try TestClient(beside: publisher)
        #expect(try client.ask("SUBSCRIBE", "a") == "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n")
        #expect(try client.ask("SSUBSCRIBE", "a") == "*3\r\n$10\r\nssubscribe\r\n$1\r\na\r\n:1\r\n")
        #expect(try publisher.ask("SPUBLISH", "a", "x") == ":1\r\n")
        #expect(try client.received() == message("smessage", "a", "x"))
        #expect(try publisher.ask("PUBSUB", "SHARDNUMSUB", "a", "b") == "*4\r\n$1\r\na\r\n:1\r\n$1\r\nb\r\n:0\r\n")
        #expect(try publisher.ask("PUBSUB", "CHANNELS", "b*") == "*0\r\n")
        #expect(try publisher.ask("PUBSUB", "CHANNELS") == "*1\r\n$1\r\na\r\n")
    }

    /// In RESP2 a subscriber could not tell replies from messages.
    @Test func resp2SubscriberIsLimitedToPubSubCommands() throws {
        let client = try TestClient()
        _ = try client.ask("SUBSCRIBE", "a")
        #expect(try client.ask("GET", "x").hasPrefix("-ERR Can't execute 'get': only (P|S)SUBSCRIBE"))
        #expect(try client.ask("PING") == "*2\r\n$4\r\npong\r\n$0\r\n\r\n")
        #expect(try client.ask("UNSUBSCRIBE") == "*3\r\n$11\r\nunsubscribe\r\n$1\r\na\r\n:0\r\n")
        #expect(try client.ask("UNSUBSCRIBE") == "*3\r\n$11\r\nunsubscribe\r\n$-1\r\n:0\r\n")
        #expect(try client.ask("GET", "x") == "$-1\r\n")
        _ = try client.ask("SUBSCRIBE", "a")
        #expect(try client.ask("RESET") == "+RESET\r\n")
        #expect(try client.ask("PUBLISH", "a", "x") == ":0\r\n")
    }

    @Test func resp3SubscriberCanRunAnyCommand() throws {
        let client = try TestClient()
        _ = try client.ask("HELLO", "3")
        #expect(try client.ask("SUBSCRIBE", "a") == ">3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n")
        #expect(try client.ask("SET", "x", "1") == "+OK\r\n")
        #expect(try client.ask("PUBLISH", "a", "x") == ":1\r\n>3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nx\r\n")
    }

    /// A subscriber that is notified of a write must be able to read it.
    @Test func publishWaitsForEarlierPipelinedWrites() throws {
        let publisher = try TestClient()
        let client = try TestClient(beside: publisher)
        _ = try client.ask("SUBSCRIBE", "a")
        publisher.service.answersAtOnce = false
        try publisher.send(request("SET", "x", "1") + request("PUBLISH", "a", "changed"))
        #expect(try client.received() == "")
        publisher.service.answer()
        #expect(try publisher.received() == "+OK\r\n:1\r\n")
        #expect(try client.received() == message("message", "a", "changed"))
    }

    /// In RESP2 a message could otherwise arrive before the reply to an earlier command, and be mistaken for it.
    @Test func aSubscriptionWaitsForEarlierReplies() throws {
        let client = try TestClient()
        client.service.answersAtOnce = false
        try client.send(request("GET", "x") + request("SUBSCRIBE", "a"))
        let publisher = try TestClient(beside: client)
        #expect(try publisher.ask("PUBLISH", "a", "early") == ":0\r\n")
        #expect(try client.received() == "")
        client.service.answer()
        #expect(try client.received() == "$-1\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n")
        _ = try publisher.ask("PUBLISH", "a", "x")
        #expect(try client.received() == message("message", "a", "x"))
    }

    @Test func transactionPublishesOnlyIfItCommits() throws {
        let publisher = try TestClient()
        let client = try TestClient(beside: publisher)
        _ = try client.ask("SUBSCRIBE", "a")
        for isOvertaken in [true, false] {
            _ = try publisher.ask("WATCH", "x")
            if isOvertaken { try TestClient(beside: publisher).send(request("SET", "x", "2")) }
            _ = try publisher.ask("MULTI")
            #expect(try publisher.ask("SET", "x", "1") == "+QUEUED\r\n")
            #expect(try publisher.ask("PUBLISH", "a", "done") == "+QUEUED\r\n")
            #expect(try publisher.ask("EXEC") == (isOvertaken ? "*-1\r\n" : "*2\r\n+OK\r\n:1\r\n"))
            #expect(try client.received() == (isOvertaken ? "" : message("message", "a", "done")))
        }
        _ = try publisher.ask("MULTI")
        #expect(try publisher.ask("SUBSCRIBE", "a") == "+QUEUED\r\n")
        _ = try publisher.ask("PUBLISH", "a", "own")
        #expect(try publisher.ask("EXEC") == "*2\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n:2\r\n" + message("message", "a", "own"))
    }

    @Test func slowSubscriberGetsErrorAndIsDisconnected() throws {
        var limits = GatewayLimits()
        limits.subscriberBacklogBytesMax = 100_000
        let publisher = try TestClient(limits: limits)
        let client = try TestClient(beside: publisher)
        _ = try client.ask("SUBSCRIBE", "a")
        client.setWritable(false)
        let payload = String(repeating: "x", count: 30_000)
        for _ in 0..<3 { #expect(try publisher.ask("PUBLISH", "a", payload) == ":1\r\n") }
        #expect(try publisher.ask("PUBLISH", "a", payload) == ":1\r\n")
        #expect(try publisher.ask("PUBLISH", "a", payload) == ":0\r\n")
        client.setWritable(true)
        let received = try client.received()
        #expect(received.hasPrefix(message("message", "a", payload)))
        #expect(received.hasSuffix("-ERR more than 100000 bytes of messages were waiting for this client: it has missed some\r\n"))
        #expect(!client.isConnected)
        #expect(publisher.gateway.counters.disconnectsForUnreadMessages == 1)
    }

    @Test func clientReplyOffSuppressesRepliesButNotMessages() throws {
        let client = try TestClient()
        #expect(try client.ask("CLIENT", "REPLY", "SKIP") == "")
        #expect(try client.ask("SET", "a", "1") == "")
        #expect(try client.ask("GET", "a") == "$1\r\n1\r\n")
        #expect(try client.ask("CLIENT", "REPLY", "OFF") == "")
        #expect(try client.ask("SUBSCRIBE", "a") == "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n")
        #expect(try client.ask("PING") == "")
        _ = try TestClient(beside: client).ask("PUBLISH", "a", "x")
        #expect(try client.received() == message("message", "a", "x"))
        let newer = try TestClient(beside: client)
        _ = try newer.ask("HELLO", "3")
        #expect(try newer.ask("CLIENT", "REPLY", "OFF") == "")
        #expect(try newer.ask("SUBSCRIBE", "a") == ">3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n", "it is no reply")
        #expect(try client.ask("RESET") == "+RESET\r\n")
        #expect(try client.ask("PING") == "+PONG\r\n")
    }

    @Test func clientPauseDelaysCommandsUntilUnpause() throws {
        let client = try TestClient()
        let other = try TestClient(beside: client)
        #expect(try client.ask("CLIENT", "PAUSE", "60000", "WRITE") == "+OK\r\n")
        #expect(try other.ask("GET", "a") == "$-1\r\n")
        #expect(try other.ask("SET", "a", "1") == "")
        #expect(try client.ask("CLIENT", "PAUSE", "100", "ALL") == "+OK\r\n")
        #expect(try client.ask("GET", "a") == "")
        #expect(try other.ask("GET", "a") == "", "behind its write")
        let third = try TestClient(beside: client)
        #expect(try third.ask("CLIENT", "UNPAUSE") == "+OK\r\n")
        #expect(try other.received() == "+OK\r\n$1\r\n1\r\n")
        #expect(try client.received() == "$1\r\n1\r\n")
    }

    @Test func clientKillFiltersByTypeAndID() throws {
        let client = try TestClient()
        let (one, subscriber) = (try TestClient(beside: client), try TestClient(beside: client))
        _ = try subscriber.ask("SUBSCRIBE", "a")
        #expect(try client.ask("CLIENT", "KILL", "TYPE", "pubsub") == ":1\r\n")
        #expect(!subscriber.isConnected && one.isConnected)
        #expect(try client.ask("CLIENT", "KILL", "ID", "2") == ":1\r\n")
        #expect(!one.isConnected)
        #expect(try client.ask("CLIENT", "KILL", "1.2.3.4:5") == "-ERR No such client\r\n")
        #expect(try client.ask("CLIENT", "KILL", "SKIPME", "no", "TYPE", "normal") == ":1\r\n")
        #expect(!client.isConnected)
    }

    @Test func quitRemovesClientsSubscriptions() throws {
        let publisher = try TestClient()
        let client = try TestClient(beside: publisher)
        _ = try client.ask("PSUBSCRIBE", "*")
        #expect(try publisher.ask("PUBSUB", "NUMPAT") == ":1\r\n")
        _ = try client.ask("QUIT")
        #expect(try publisher.ask("PUBSUB", "NUMPAT") == ":0\r\n")
    }
}
