import DecreeCommands
import DecreeGateway
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import NIOCore
import NIOEmbedded
import Testing

/// Keyspace notifications, and the invalidations of `CLIENT TRACKING`.
@Suite struct ChangeTests {
    private func change(_ key: String, _ events: KeyEvent...) -> KeyChanges {
        KeyChanges([KeyChange(key: Array(key.utf8), events: events)])
    }

    private func invalidated(_ keys: String...) -> String {
        ">2\r\n$10\r\ninvalidate\r\n*\(keys.count)\r\n" + keys.map { "$\($0.utf8.count)\r\n\($0)\r\n" }.joined()
    }

    @Test func noLoopHidesOnlyTheClientsOwnChanges() throws {
        let client = try tracker("BCAST", "NOLOOP")
        let (set, delete) = (Mutation.write(SetString(key: [97], value: [49])), Mutation.write(DeleteKeys(keys: [[97]])))
        func told(of mutation: Mutation) throws -> Bool {
            client.gateway.keysChanged(KeyChanges([KeyChange(key: [97], events: [])], cause: KeyChanges.Cause(mutation)))
            return try client.received() == invalidated("a")
        }
        #expect(try client.ask("DEL", "a") == ":0\r\n" && told(of: set) && told(of: delete))
        #expect(try client.ask("SET", "a", "1") == "+OK\r\n" && !told(of: set) && told(of: set))
        #expect(try client.ask("SET", "a", "2", "NX") == "_\r\n" && told(of: set))
    }

    @Test(arguments: ["QUIT", "RESET", "CLIENT TRACKING OFF"]) func endingTrackingRemovesClientsTrackedKeys(line: String) throws {
        let client = try tracker()
        let other = try TestClient(beside: client)
        try other.send("CLIENT TRACKING ON\r\nMGET a b c\r\n")
        _ = try client.ask("GET", "a")
        try other.send(line + "\r\n")
        #expect(try client.ask("INFO").contains("tracking_total_keys:1\r\n"))
        client.gateway.keysChanged(change("a"))
        #expect(try client.received() == invalidated("a"))
    }

    @Test func transactionDoesNotEnableTrackingForClosedClient() throws {
        let client = try TestClient()
        client.service.answersAtOnce = false
        try client.send("MULTI\r\nSET a 1\r\nCLIENT TRACKING ON\r\nEXEC\r\n")
        client.channel.close(promise: nil)
        client.channel.embeddedEventLoop.run()
        client.service.answer()
        #expect(!client.service.reportsChanges)
    }

    @Test func broadcastTrackingMatchesKeysAtMaximumPrefixCount() throws {
        let client = try tracker("BCAST", "PREFIX", "z")
        try client.send(request(["CLIENT", "TRACKING", "ON", "BCAST"] + (1..<10_000).flatMap { ["PREFIX", "\($0):"] }))
        #expect(try client.received() == "+OK\r\n")
        #expect(try client.ask("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "a").hasPrefix("-ERR a client may track at most"))
        for key in ["1:", "77:x", "9999:x", "z", "zz", "", "0", "77", "a", "{"] {
            client.gateway.keysChanged(change(key, .string("set")))
            #expect(try client.received() == (key.contains(":") || key.hasPrefix("z") ? invalidated(key) : ""), "\(key)")
        }
    }

    @Test func repeatedFullInvalidationsAreCoalesced() throws {
        let client = try tracker("BCAST")
        for _ in 0..<100 { client.gateway.keysChanged(nil) }
        for _ in 0..<2 {
            #expect(try client.received() == ">2\r\n$10\r\ninvalidate\r\n_\r\n")
            client.channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        }
        #expect(try client.received() == "")
    }

    private func tracker(_ options: String...) throws -> TestClient {
        let client = try TestClient()
        _ = try client.ask("HELLO", "3")
        try client.send(request(["CLIENT", "TRACKING", "ON"] + options))
        #expect(try client.received() == "+OK\r\n")
        return client
    }

    @Test func keyspaceEventsArePublishedOnlyWhenEnabled() throws {
        let client = try TestClient()
        let subscriber = try TestClient(beside: client)
        _ = try subscriber.ask("PSUBSCRIBE", "__key*")
        client.gateway.keysChanged(change("a", .string("set")))
        #expect(try subscriber.received() == "")
        #expect(!client.service.reportsChanges)
        #expect(try client.ask("CONFIG", "SET", "notify-keyspace-events", "KEx$") == "+OK\r\n")
        #expect(client.service.reportsChanges)
        #expect(try client.ask("CONFIG", "GET", "notify-keyspace-events") == "*2\r\n$22\r\nnotify-keyspace-events\r\n$4\r\n$xKE\r\n")
        client.gateway.keysChanged(change("a", .string("set"), .generic("expire")))
        let text = try subscriber.received()
        #expect(text.contains("__keyspace@0__:a\r\n$3\r\nset\r\n") && text.contains("__keyevent@0__:set\r\n$1\r\na\r\n"))
        #expect(!text.contains("expire"), "it has another letter")
        #expect(try client.ask("CONFIG", "SET", "notify-keyspace-events", "Q").hasPrefix("-ERR CONFIG SET failed"))
        #expect(try client.ask("CONFIG", "SET", "notify-keyspace-events", "") == "+OK\r\n")
        #expect(!client.service.reportsChanges)
    }

    @Test func trackedKeyIsInvalidatedOncePerRead() throws {
        let client = try tracker()
        #expect(client.service.reportsChanges)
        _ = try client.ask("MGET", "a", "b")
        client.gateway.keysChanged(change("c", .string("set")))
        #expect(try client.received() == "")
        client.gateway.keysChanged(change("a", .del))
        client.gateway.keysChanged(change("a", .string("set")))
        #expect(try client.received() == invalidated("a"))
        client.gateway.keysChanged(KeyChanges(isFlushed: true))
        #expect(try client.received() == ">2\r\n$10\r\ninvalidate\r\n_\r\n")
        #expect(try client.ask("CLIENT", "TRACKING", "OFF") == "+OK\r\n")
        #expect(!client.service.reportsChanges)
    }

    /// The reply may have the old value. With an invalidation only before the reply, the client would cache that value forever.
    @Test(arguments: [false, true]) func changeDuringReadIsInvalidatedAgainAfterReply(isBroadcast: Bool) throws {
        let client = try isBroadcast ? tracker("BCAST") : tracker()
        client.service.answersAtOnce = false
        try client.send(request("GET", "a"))
        client.gateway.keysChanged(change("a", .string("set")))
        #expect(try client.received() == invalidated("a"))
        client.service.answer()
        #expect(try client.received() == "_\r\n" + invalidated("a"))
    }

    @Test func pendingWriteDelaysInvalidationOfOnlyItsOwnKey() throws {
        let client = try tracker()
        _ = try client.ask("MGET", "a", "b")
        client.service.answersAtOnce = false
        try client.send(request("SET", "a", "1"))
        for key in ["a", "b"] { client.gateway.keysChanged(change(key, .string("set"))) }
        #expect(try client.received() == invalidated("b"))
        client.service.answer()
        #expect(try client.received() == "+OK\r\n" + invalidated("a"))
    }

    @Test func trackingCoversScriptReadsAndNOLOOPSkipsScriptWrites() throws {
        let client = try tracker("NOLOOP")
        client.service.answersAtOnce = false
        let script = "redis.call('get', 'a') redis.call('get', 'b') redis.call('get', 'c') redis.call('set', 'c', 1) return 1"
        try client.send(request("EVAL", script, "1", "declared"))
        client.service.answer()
        #expect(try client.received() == "", "it is no read")
        guard case .command(.mutation(.procedure(let sent)))? = client.service.requests.last else {
            Issue.record("no procedure was sent")
            return
        }

        let effects = try ScriptShard().run(sent).transactionWithReadChecks
        client.gateway.keysChanged(change("a", .string("set")))
        let own = KeyChanges(change("a").changes + change("c").changes, cause: KeyChanges.Cause(Mutation.transaction(effects)))
        client.gateway.keysChanged(own)
        #expect(try client.received() == "")
        client.service.replies = [.outcome(.value(effects.reply))]
        client.service.answer()
        #expect(try client.received() == ":1\r\n" + invalidated("a"))
        for key in ["declared", "a", "b", "c"] { client.gateway.keysChanged(change(key, .string("set"))) }
        #expect(try client.received() == invalidated("b") + invalidated("c"))
        try client.send(request("EVAL", script, "0"))
        client.service.replies = [.failed(.busy("for this test"))]
        client.service.answer()
        #expect(try client.received().hasPrefix(">2\r\n$10\r\ninvalidate\r\n_\r\n-BUSY"))
    }

    @Test func clientCachingAffectsOnlyNextCommand() throws {
        let client = try tracker("OPTOUT")
        for words in [["CLIENT", "CACHING", "NO"], ["PING"], ["GET", "a"]] { try client.send(request(words)) }
        _ = try client.received()
        client.gateway.keysChanged(change("a", .del))
        #expect(try client.received() == invalidated("a"))
    }

    @Test func loweringTrackingTableLimitEvictsKeys() throws {
        let client = try tracker()
        _ = try client.ask("MGET", "a", "b", "c")
        #expect(try client.ask("CONFIG", "SET", "tracking-table-max-keys", "2").hasSuffix("+OK\r\n"))
        #expect(try client.ask("CONFIG", "GET", "tracking-table-max-keys") == "%1\r\n$23\r\ntracking-table-max-keys\r\n$1\r\n2\r\n")
        #expect(try client.ask("INFO", "stats").contains("tracking_total_keys:2\r\n"))
        #expect(try client.ask("CONFIG", "SET", "tracking-table-max-keys", "0") == "+OK\r\n")
        _ = try client.ask("MGET", "a", "b", "c", "d")
        #expect(try client.ask("INFO", "stats").contains("tracking_total_keys:4\r\n"))
    }

    @Test func prefixesAndOptInSelectTrackedKeys() throws {
        let broadcast = try tracker("BCAST", "PREFIX", "user:", "PREFIX", "job:")
        broadcast.gateway.keysChanged(change("user:1", .string("set")))
        broadcast.gateway.keysChanged(change("other", .string("set")))
        #expect(try broadcast.received() == invalidated("user:1"))
        #expect(try broadcast.ask("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "us").hasPrefix("-ERR Prefix 'us' overlaps"))
        let repeated = try broadcast.ask("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "y", "PREFIX", "x", "PREFIX", "y")
        #expect(repeated.hasPrefix("-ERR Prefix 'y' overlaps with another provided prefix 'y'"))
        let optIn = try tracker()
        #expect(try optIn.ask("CLIENT", "TRACKING", "ON", "OPTIN") == "+OK\r\n")
        #expect(try optIn.ask("CLIENT", "TRACKING", "ON", "OPTOUT").hasPrefix("-ERR You can't switch OPTIN/OPTOUT"))
        _ = try optIn.ask("GET", "a")
        #expect(try optIn.ask("CLIENT", "CACHING", "YES") == "+OK\r\n")
        _ = try optIn.ask("GET", "b")
        _ = try optIn.ask("GET", "c")
        for key in ["a", "b", "c"] { optIn.gateway.keysChanged(change(key, .string("set"))) }
        #expect(try optIn.received() == invalidated("b"))
    }

    @Test func invalidationsCanBeRedirectedToAnotherConnection() throws {
        let listener = try TestClient()
        let client = try TestClient(beside: listener)
        _ = try listener.ask("SUBSCRIBE", "__redis__:invalidate")
        #expect(try client.ask("CLIENT", "TRACKING", "ON", "REDIRECT", "9").hasPrefix("-ERR The client ID"))
        #expect(try client.ask("CLIENT", "TRACKING", "ON", "REDIRECT", "1") == "+OK\r\n")
        _ = try client.ask("GET", "a")
        client.gateway.keysChanged(change("a", .string("set")))
        #expect(try listener.received() == "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n*1\r\n$1\r\na\r\n")
        #expect(try client.ask("CLIENT", "GETREDIR") == ":1\r\n")
    }
}
