import DecreeGateway
import DecreeReplica
import DecreeRouting
import DecreeShardState
import Testing

private let wrongPassword = "-WRONGPASS invalid username-password pair or user is disabled.\r\n"

@Suite struct UserTests {
    /// SHA-256 of `pw`.
    private static let hash = "30c952fab122c3f9759f02a6d95c3758b246b4fee239957b2d4fee46e26170c4"

    private func client(_ text: String) throws -> TestClient {
        let client = try TestClient()
        client.gateway.setUsers(try Users(text: text))
        return client
    }

    /// Each case has a user's rules as someone might write them, and as Redis 7 lists them.
    @Test(arguments: [
        (
            "user alice on >pw ~app:* %R~ro:* &ch* +@read +client|id -get (~x* +set)",
            "user alice on #\(hash) ~app:* %R~ro:* resetchannels &ch* -@all +@read +client|id -get (~x* resetchannels -@all +set)"
        ),
        ("user bob", "user bob off resetchannels -@all"),
        ("  USER\teve ON nopass allkeys allchannels allcommands", "user eve on nopass ~* &* +@all"),
        (
            "user a on #\(hash) >x <x resetkeys ~b ~b %RW~c +@all -@read -get +get",
            "user a on #\(hash) ~b ~c resetchannels +@all -@read +get"
        ),
        ("user a off >x reset nopass on +client|list -client", "user a on nopass resetchannels -@all -client"),
    ])
    func aclListNormalizesRulesAsRedisDoes(rules: String, description: String) throws {
        let users = try Users(text: "# People\n\n\(rules)\r\n")
        let client = try TestClient()
        client.gateway.setUsers(users)
        client.gateway.setUsers(try Users(text: rules + "\nuser default on nopass ~* &* +@all"))
        #expect(try client.ask("ACL", "LIST").contains("\r\n\(description)\r\n"))
    }

    @Test(arguments: [
        ("usr a", 1, "a user's line begins with: user NAME"),
        ("\nuser a +nosuch", 2, "user a: '+nosuch': there is no such command or category"),
        ("user a on", 1, "user a is on and has no password: write one as #HASH, or nopass, or off"),
        ("user a >secret >secret bad", 1, "user a: rule 3: there is no such rule"),
        ("user a off\nuser a on nopass", 2, "user a has a line already"),
        ("user a ~* ~b", 1, "user a: '~b': all keys are allowed already: begin with resetkeys"),
        ("user a off # gone", 1, "user a: rule 2: a comment needs a line of its own: here, # begins a password's hash of 64 digits"),
        (
            "user a off user b off", 1,
            "user a: rule 2: each user needs a line of its own; in a cluster file, write 'users: |', since '>' joins lines"
        ),
        ("user a #12", 1, "user a: rule 1: a password's hash has 64 digits, 0 to 9 and a to f: SHA-256"),
    ])
    func usersFileErrorNamesLineAndProblem(text: String, line: Int, problem: String) throws {
        let error = try #require(throws: UsersFileError.self) { try Users(text: text) }
        #expect(error.lineNumber == line && error.message == problem)
    }

    @Test func commandsRequireAuthentication() throws {
        let client = try client("user alice on >pw ~* +@all")
        let needed = "-NOAUTH Authentication required.\r\n"
        for words in [["GET", "a"], ["PING"], ["MULTI"], ["ACL", "WHOAMI"], ["DECREE", "STATUS"], ["SUBSCRIBE", "x"]] {
            try client.send(request(words))
            #expect(try client.received() == needed, "\(words)")
        }
        #expect(try client.ask("HELLO", "3").hasPrefix("-NOAUTH HELLO must be called"))
        #expect(try client.ask("AUTH", "pw") == wrongPassword)
        #expect(try client.ask("AUTH", "alice", "PW") == wrongPassword)
        #expect(try client.ask("AUTH", "nobody", "pw") == wrongPassword)
        #expect(client.service.requests.isEmpty)
        #expect(try client.ask("AUTH", "alice", "pw") == "+OK\r\n")
        #expect(try client.ask("GET", "a") == "$-1\r\n")
        #expect(try client.ask("ACL", "WHOAMI") == "$5\r\nalice\r\n")
        #expect(try client.ask("RESET") == "+RESET\r\n")
        #expect(try client.ask("GET", "a") == needed)
        #expect(try client.ask("HELLO", "3", "AUTH", "alice", "pw").hasPrefix("%7\r\n"))
        #expect(client.gateway.counters.failedAuthentications == 3)
    }

    /// An unauthenticated client may send requests large enough to log in, and no larger.
    @Test func unauthenticatedRequestsHaveSmallSizeLimits() throws {
        #expect(
            try client("user a off").ask("SET", "a", String(repeating: "x", count: 20_000))
                == "-ERR Protocol error: invalid bulk length\r\n")
        let client = try client("user a off")
        try client.send("*11\r\n")
        #expect(try client.received() == "-ERR Protocol error: invalid multibulk length\r\n")
        #expect(!client.isConnected)
    }

    @Test(arguments: [
        (["GET", "app:1"], nil), (["GET", "other"], "key"), (["MGET", "app:1", "other"], "key"), (["EXISTS", "ro:1"], nil),
        (["GET", "ro:1"], nil), (["SET", "ro:1", "x"], "key"), (["SET", "wo:1", "x"], nil), (["SET", "wo:1", "x", "GET"], "key"),
        (["GET", "wo:1"], "key"), (["BITFIELD", "ro:1", "GET", "u8", "0"], nil), (["BITFIELD", "ro:1", "SET", "u8", "0", "1"], "key"),
        (["COPY", "ro:1", "app:1"], nil), (["COPY", "app:1", "ro:1"], "key"), (["EVAL", "return 1", "1", "other"], "key"),
        (["EVAL", "return 1", "0"], nil), (["MSET", "app:1", "other", "app:2", "x"], nil), (["MSET", "app:1", "x", "other", "x"], "key"),
        (["PUBLISH", "news", "x"], nil), (["PUBLISH", "secret", "x"], "channel"), (["SUBSCRIBE", "news", "secret"], "channel"),
        (["PSUBSCRIBE", "new*"], nil), (["PSUBSCRIBE", "news"], "channel"), (["CONFIG", "GET", "maxclients"], "command"),
        (["DECREE", "STATUS"], nil), (["DECREE", "TRUST", "s", "n"], "command"), (["DECREE", "LOG", "READ", "s", "1"], "command"),
        (["FLUSHALL"], "command"),
        (["SET", "b:1", "x"], nil), (["GET", "b:1"], "key"),
    ])
    func aclChecksCommandsKeysAndChannels(words: [String], denied: String?) throws {
        let client = try client("user a on nopass ~app:* %R~ro:* %W~wo:* &new* +@all -@dangerous (+set ~b:*)")
        _ = try client.ask("AUTH", "a", "")
        try client.send(request(words))
        let reply = try client.received()
        let texts = [
            "key": "-NOPERM No permissions to access a key\r\n", "channel": "-NOPERM No permissions to access a channel\r\n",
            "command": "-NOPERM User a has no permissions to run the '",
        ]
        #expect(denied.map { reply.hasPrefix(texts[$0] ?? "?") } ?? !reply.hasPrefix("-NOPERM"), "\(reply)")
    }

    @Test func permissionErrorAbortsTransaction() throws {
        let client = try client("user a on nopass ~a +@all\nuser default on nopass ~* &* +@all")
        _ = try client.ask("AUTH", "a", "")
        _ = try client.ask("MULTI")
        #expect(try client.ask("SET", "b", "1") == "-NOPERM No permissions to access a key\r\n")
        #expect(try client.ask("EXEC") == "-EXECABORT Transaction discarded because of previous errors.\r\n")
        _ = try client.ask("MULTI")
        #expect(try client.ask("SET", "a", "1") == "+QUEUED\r\n")
        client.gateway.setUsers(try Users(text: "user a on nopass ~c +@all"))
        #expect(try client.ask("EXEC").hasPrefix("-EXECABORT Transaction discarded because of: NOPERM"))
        #expect(client.service.keyCount == 0)
    }

    @Test func userChangeAppliesToOpenConnectionsImmediately() throws {
        let first = try client("user a on nopass ~* +@all\nuser b on nopass ~* +@all")
        let (second, third) = (try TestClient(beside: first), try TestClient(beside: first))
        _ = (try first.ask("AUTH", "a", ""), try second.ask("AUTH", "b", ""))
        first.gateway.setUsers(try Users(text: "user a on >new ~* +get"))
        #expect(try first.ask("SET", "a", "1").hasPrefix("-NOPERM"))
        #expect(!second.isConnected)
        first.gateway.setUsers(.unrestricted)
        #expect(try third.ask("SET", "a", "1") == "+OK\r\n")
    }

    @Test func loginWithoutPasswordCheckEndsOncePasswordIsSet() throws {
        let client = try TestClient()
        #expect(try client.ask("AUTH", "default", "any") == "+OK\r\n")
        client.gateway.setUsers(try Users(text: "user default on >new ~* +@all"))
        #expect(try client.ask("GET", "a").hasPrefix("-NOAUTH"))
    }

    /// The leader runs the script, and has to know which user sent it.
    @Test func scriptIsSentToLeaderWithItsUser() throws {
        let client = try client("user a on nopass ~* +@all -config\nuser default on nopass ~* &* +@all")
        _ = try client.ask("EVAL", "return 1", "0")
        _ = try client.ask("AUTH", "a", "")
        _ = try client.ask("EVAL", "return 1", "0")
        let users = client.service.requests.compactMap { request -> [UInt8]?? in
            if case .command(.mutation(.procedure(let procedure))) = request { .some(procedure.user) } else { nil }
        }
        #expect(users == [nil, Array("a".utf8)])
    }

    @Test(arguments: ["1", "x"]) func aclDryRunChecksKeysOfUnparsableRequest(count: String) throws {
        let client = try client("user a on nopass ~a +@all\nuser default on nopass ~* &* +@all")
        #expect(try client.ask("ACL", "DRYRUN", "a", "XREAD", "COUNT", count, "STREAMS", "b", "0").contains("access the 'b' key"))
    }

    @Test func aclLogListsDeniedRequests() throws {
        let client = try client("user a on nopass ~a +@all\nuser default on nopass ~* &* +@all")
        #expect(
            try client.ask("ACL", "DRYRUN", "a", "GET", "b")
                == "$53\r\nUser a has no permissions to access the 'b' key\r\n".replacing("$53", with: "$47"))
        #expect(try client.ask("ACL", "DRYRUN", "a", "GET", "a") == "+OK\r\n")
        _ = try client.ask("AUTH", "a", "")
        for _ in 0..<3 { _ = try client.ask("GET", "b") }
        _ = try client.ask("AUTH", "b", "secret")
        _ = try client.ask("AUTH", "default", "")
        let log = try client.ask("ACL", "LOG")
        #expect(log.hasPrefix("*2\r\n*20\r\n$5\r\ncount\r\n:1\r\n$6\r\nreason\r\n$4\r\nauth\r\n"))
        #expect(
            log.contains("$5\r\ncount\r\n:3\r\n$6\r\nreason\r\n$3\r\nkey\r\n$7\r\ncontext\r\n$8\r\ntoplevel\r\n$6\r\nobject\r\n$1\r\nb\r\n")
        )
        #expect(!log.contains("secret"))
        #expect(try client.ask("ACL", "LOG", "RESET") == "+OK\r\n")
        #expect(try client.ask("ACL", "LOG") == "*0\r\n")
        #expect(try client.ask("ACL", "GENPASS", "5").utf8.count == 8)
        #expect(try client.ask("ACL", "GENPASS").utf8.count == 71)
    }
}
