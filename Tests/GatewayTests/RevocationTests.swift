import DecreeCommands
import DecreeGateway
import DecreeHashing
import DecreeReplica
import DecreeRows
import NIOCore
import NIOEmbedded
import Testing

/// Permissions that are revoked while a connection uses them.
@Suite struct RevocationTests {
    private static let noKey: String = "-NOPERM No permissions to access a key\r\n"
    private let admin: TestClient
    private let client: TestClient

    init() throws {
        admin = try TestClient()
        client = try TestClient(beside: admin)
        try give("on nopass ~* &* +@all")
        _ = (try admin.ask("AUTH", "admin", ""), try client.ask("HELLO", "3", "AUTH", "a", ""))
    }

    /// Sets the user's ACL rules. Nil deletes the user.
    private func give(_ rules: String?, as name: String = "a") throws {
        admin.gateway.setUsers(try Users(text: "user admin on nopass ~* &* +@all\n" + (rules.map { "user \(name) \($0)" } ?? "")))
        admin.channel.embeddedEventLoop.run()
    }

    @Test(arguments: ["AUTH admin x", "RESET"]) func blockedCommandKeepsItsUserDespitePipelinedLogin(next: String) throws {
        client.service.answersAtOnce = false
        try client.send("BLPOP secret 0\r\n\(next)\r\n")
        try give(nil)
        #expect(!client.isConnected)
    }

    @Test func evalshaInTransactionNeedsNoEvalPermission() throws {
        try give("on nopass ~* +@all -eval")
        let hash = String(decoding: SHA1.hexDigest(Array("return 7".utf8)), as: UTF8.self)
        _ = try admin.ask("MULTI")
        _ = try admin.ask("EVAL", "return 7", "0")
        for (rules, isAllowed) in [("-eval", true), ("-evalsha", false)] {
            _ = try client.ask("MULTI")
            #expect(try client.ask("EVALSHA", hash, "0") == "+QUEUED\r\n")
            try give("on nopass ~* +@all " + rules)
            #expect(try client.ask("EXEC").hasPrefix("-EXECABORT") != isAllowed)
        }
        _ = try client.ask("MULTI")
        #expect(try client.ask("EVAL", "return 7", "0") == "+QUEUED\r\n")
        try give("on nopass ~* +@all -eval")
        #expect(try client.ask("EXEC").hasPrefix("-EXECABORT"))
    }

    @Test(arguments: [
        ("SUBSCRIBE pay", "&other +@all", "&p* +subscribe"), ("SUBSCRIBE news pay", "&news +@all", "&news +@all (&pay +subscribe)"),
        ("PSUBSCRIBE pa*", "&p* +@all", "&pa* +@all"), ("SSUBSCRIBE pay", "&other +@all", "&pay +@all"),
        ("SUBSCRIBE pay", "&* +@all -subscribe", "&* +@pubsub"), ("MONITOR", "~* &* +@all -@admin", "+monitor"),
        ("CLIENT TRACKING ON BCAST", "~* +@all -client|tracking", "~* +client"),
    ])
    func listenerIsDisconnectedWhenItLosesPermission(command: String, lacking: String, enough: String) throws {
        try client.send(command + "\r\n")
        try give("on nopass " + enough)
        #expect(client.isConnected)
        try give("on nopass " + lacking)
        #expect(!client.isConnected)
    }

    @Test(arguments: ["SUBSCRIBE pay", "MONITOR", "CLIENT TRACKING ON"])
    func anonymousSubscriberIsDisconnectedWhenDefaultUserGetsPassword(command: String) throws {
        try give("on nopass ~* &* +@all", as: "default")
        let unnamed = try TestClient(beside: admin)
        try unnamed.send(command + "\r\n")
        #expect(try !unnamed.received().hasPrefix("-"))
        try give("on >secret ~* &* +@all", as: "default")
        #expect(!unnamed.isConnected)
    }

    @Test(arguments: ["BLPOP jobs 0", "BLMOVE mine jobs LEFT LEFT 0", "BZPOPMIN jobs 0", "XREAD BLOCK 0 STREAMS mine jobs 0 0"])
    func blockedCommandFailsWhenItLosesKeyPermission(command: String) throws {
        client.service.answersAtOnce = false
        try client.send(command + "\r\n")
        try give("on nopass ~mine ~jobs +@all")
        #expect(try client.received() == "")
        try give("on nopass ~mine +@all")
        #expect(try client.received() == Self.noKey)
        // The element becomes available after the refusal, and must not be popped.
        let count = client.service.requests.count
        client.service.replies = [.outcome(.integer(1))]
        client.service.answer()
        #expect(client.service.requests.count == count)
    }

    @Test(arguments: [nil, "off nopass ~* +@all"] as [String?]) func blockedClientIsClosedWhenUserIsDeletedOrDisabled(rules: String?) throws
    {
        client.service.answersAtOnce = false
        try client.send("BLPOP jobs 0\r\nSET jobs 1\r\n")
        try give(rules)
        #expect(!client.isConnected)
        let count = client.service.requests.count
        client.service.replies = [.outcome(.integer(1))]
        client.service.answer()
        #expect(client.service.requests.count == count)
    }

    @Test(arguments: [true, false]) func popInFlightAtRevocationReturnsElementOrStopsWaiting(isThere: Bool) throws {
        if isThere { _ = try admin.ask("RPUSH", "jobs", "1") }
        client.service.answersAtOnce = false
        try client.send("BLPOP jobs 0\r\n")
        client.service.replies = [.outcome(.integer(1))]
        client.service.answer()
        try give("on nopass ~mine +@all")
        client.service.answer()
        #expect(try client.received() == (isThere ? "*2\r\n$4\r\njobs\r\n$1\r\n1\r\n" : Self.noKey))
    }

    @Test(arguments: ["GET secret", "BLPOP secret 0", "SUBSCRIBE secret"])
    func permissionsAreRecheckedAfterBlockedCommand(command: String) throws {
        _ = try admin.ask("RPUSH", "mine", "1")
        client.service.answersAtOnce = false
        try client.send("BLPOP mine 0\r\n\(command)\r\n")
        try give("on nopass ~mine +@all")
        client.service.replies = [.outcome(.integer(1))]
        for _ in 0..<2 { client.service.answer() }
        #expect(try client.received().hasPrefix("*2\r\n$4\r\nmine\r\n$1\r\n1\r\n-NOPERM"))
        #expect(client.service.waitingCount == 0)
    }

    @Test(arguments: ["SET secret 1", "MULTI\r\nSET secret 1\r\nEXEC"]) func permissionsAreRecheckedAfterClientPause(commands: String)
        throws
    {
        _ = try admin.ask("CLIENT", "PAUSE", "100000", "WRITE")
        try client.send(commands + "\r\n")
        try give("on nopass ~mine +@all")
        _ = try admin.ask("CLIENT", "UNPAUSE")
        #expect(try client.received().contains("NOPERM"))
        #expect(client.service.keyCount == 0)
    }

    @Test(arguments: ["CLIENT TRACKING ON BCAST", "CLIENT TRACKING ON\r\nMGET mine secret"])
    func revocationFlushesClientCacheAndLimitsTrackingToAllowedKeys(commands: String) throws {
        try client.send(commands + "\r\n")
        _ = try client.received()
        try give("on nopass ~mine +@all")
        #expect(try client.received() == ">2\r\n$10\r\ninvalidate\r\n_\r\n")
        client.gateway.keysChanged(KeyChanges(["secret", "mine"].map { KeyChange(key: Array($0.utf8), events: []) }))
        #expect(try client.received() == ">2\r\n$10\r\ninvalidate\r\n*1\r\n$4\r\nmine\r\n")
    }

    @Test func trackingUsesPermissionsOfNewLogin() throws {
        try give("on nopass ~mine +@all")
        try client.send("CLIENT TRACKING ON BCAST\r\nAUTH admin x\r\n")
        _ = try client.received()
        client.gateway.keysChanged(KeyChanges([KeyChange(key: Array("secret".utf8), events: [])]))
        #expect(try client.received().contains("secret"))
    }

    /// The expected results are those of Redis 7.
    @Test(arguments: [
        ("%R~p* %W~p* +@all", "INCR p1", true), ("%W~* %R~* ~other +@all", "INCR p1", true), ("%R~p* %W~p1 +@all", "INCR p1", false),
        ("%R~p* +@all (%W~p* +@all)", "INCR p1", false), ("(%R~p* %W~p* +incr)", "INCR p1", true),
        ("~a +@all (~b +@all)", "MGET a b", false), ("~a +get (~b +set)", "SET b 1", true), ("~a +get (~b +set)", "GET b", false),
        ("%R~p %W~p resetkeys %R~p +@all", "SET p 1", false), ("%W~p +@all", "SET p 1 IFEQ get", true),
    ])
    func aclRulesAndSelectorsCombineAsInRedis(rules: String, command: String, isAllowed: Bool) throws {
        try give("on nopass " + rules)
        try admin.send("ACL DRYRUN a \(command)\r\n")
        #expect(try (admin.received() == "+OK\r\n") == isAllowed)
    }
}
