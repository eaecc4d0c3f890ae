import DecreeGateway
import DecreeRows
import DecreeShardState
import Testing

/// `SELECT`, and what depends on it.
@Suite struct DatabaseTests {
    private static let ok = "+OK\r\n"
    private static let null = "$-1\r\n"

    /// Sends the commands in order on one connection, and checks each reply.
    private func check(_ exchanges: [(command: String, reply: String)]) throws {
        let client = try TestClient()
        for (command, reply) in exchanges {
            try client.send(request(command.split(separator: " ").map(String.init)))
            #expect(try client.received() == reply, "\(command)")
        }
    }

    @Test func eachDatabaseHasItsOwnKeys() throws {
        try check([
            ("SET a first", Self.ok), ("SELECT 1", Self.ok), ("GET a", Self.null), ("SET a second", Self.ok), ("MSET b 1 c 2", Self.ok),
            ("DBSIZE", ":3\r\n"), ("KEYS a*", "*1\r\n$1\r\na\r\n"), ("SCAN 0 MATCH b*", "*2\r\n$1\r\n0\r\n*1\r\n$1\r\nb\r\n"),
            ("SELECT 0", Self.ok), ("GET a", "$5\r\nfirst\r\n"), ("DBSIZE", ":1\r\n"), ("RANDOMKEY", "$1\r\na\r\n"),
            ("FLUSHDB", Self.ok), ("DBSIZE", ":0\r\n"), ("SELECT 1", Self.ok), ("GET a", "$6\r\nsecond\r\n"),
            ("FLUSHALL", Self.ok), ("DBSIZE", ":0\r\n"), ("SET a 1", Self.ok), ("RESET", "+RESET\r\n"), ("EXISTS a", ":0\r\n"),
        ])
    }

    @Test func moveAndCopyTransferKeysBetweenDatabases() throws {
        try check([
            ("SET a 1", Self.ok), ("MOVE a 0", "-ERR source and destination objects are the same\r\n"), ("MOVE a 1", ":1\r\n"),
            ("MOVE a 1", ":0\r\n"), ("SET a 2", Self.ok), ("MOVE a 1", ":0\r\n"), ("COPY a a DB 1", ":0\r\n"),
            ("COPY a a DB 1 REPLACE", ":1\r\n"), ("COPY a b DB 16", noDatabase), ("SELECT 1", Self.ok), ("GET a", "$1\r\n2\r\n"),
        ])
    }

    /// Replies show key names as the client wrote them, without the database's suffix.
    @Test func collectionCommandsUseSelectedDatabase() throws {
        try check([
            ("SELECT 3", Self.ok), ("RPUSH l 1 2 3", ":3\r\n"), ("LMPOP 2 none l LEFT", "*2\r\n$1\r\nl\r\n*1\r\n$1\r\n1\r\n"),
            ("ZADD z 1 m", ":1\r\n"),
            ("ZMPOP 1 z MIN", "*2\r\n$1\r\nz\r\n*1\r\n*2\r\n$1\r\nm\r\n$1\r\n1\r\n"), ("XADD x 1-1 f v", "$3\r\n1-1\r\n"),
            ("XREAD STREAMS x 0", "*1\r\n*2\r\n$1\r\nx\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n"),
            ("SADD s 1 2", ":2\r\n"), ("MSET w_1 2 w_2 1", Self.ok), ("HSET h_1 f one", ":1\r\n"),
            ("SORT s BY w_* GET # GET h_*->f", "*4\r\n$1\r\n2\r\n$-1\r\n$1\r\n1\r\n$3\r\none\r\n"),
        ])
    }

    @Test func aTransactionStaysInItsDatabaseUntilItSelectsAnother() throws {
        try check([
            ("SELECT 1", Self.ok), ("WATCH a", Self.ok), ("MULTI", Self.ok), ("SET a 1", "+QUEUED\r\n"), ("DBSIZE", "+QUEUED\r\n"),
            ("SELECT 1", "+QUEUED\r\n"), ("EXEC", "*3\r\n+OK\r\n:1\r\n+OK\r\n"), ("GET a", "$1\r\n1\r\n"), ("MULTI", Self.ok),
            ("SELECT 0", "+QUEUED\r\n"), ("DISCARD", Self.ok), ("MULTI", Self.ok), ("INCR a", "+QUEUED\r\n"), ("SELECT 0", "+QUEUED\r\n"),
            ("INCRBY a 7", "+QUEUED\r\n"), ("EXEC", "*3\r\n:2\r\n+OK\r\n:7\r\n"), ("GET a", "$1\r\n7\r\n"),
        ])
    }

    @Test func keyspaceEventsAndInvalidationsArePerDatabase() throws {
        let client = try TestClient()
        let subscriber = try TestClient(beside: client)
        _ = try subscriber.ask("SELECT", "5")
        _ = try subscriber.ask("PSUBSCRIBE", "__key*")
        _ = try client.ask("CONFIG", "SET", "notify-keyspace-events", "KEA")
        _ = try client.ask("HELLO", "3")
        _ = try client.ask("CLIENT", "TRACKING", "ON")
        _ = try client.ask("SELECT", "4")
        _ = try client.ask("GET", "a")
        let key = try #require(Database(4)).stored(Array("a".utf8))
        client.gateway.keysChanged(KeyChanges([KeyChange(key: Array("a".utf8), events: [.string("set")])]))
        #expect(try client.received() == "", "another database's key has changed")
        client.gateway.keysChanged(KeyChanges([KeyChange(key: key, events: [.del])]))
        #expect(try client.received() == ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\na\r\n")
        let text = try subscriber.received()
        #expect(text.contains("__keyspace@0__:a\r\n$3\r\nset\r\n") && text.contains("__keyspace@4__:a\r\n$3\r\ndel\r\n"))
        #expect(text.contains("__keyevent@4__:del\r\n$1\r\na\r\n"))
    }

    @Test func infoKeyspaceListsUsedDatabases() throws {
        let client = try TestClient()
        _ = try client.ask("SET", "a", "1")
        _ = try client.ask("SELECT", "7")
        _ = try client.ask("MSET", "a", "1", "b", "2")
        #expect(try client.ask("CLIENT", "INFO").contains(" db=7 "))
        _ = try client.ask("INFO", "keyspace")
        for key in ["k", "h"] { _ = try client.ask("HSETEX", "new " + key, "PX", "50", "FIELDS", "1", "f", "v") }
        _ = try [client.ask("PEXPIRE", "new h", "1000"), client.ask("SET", "new", "v", "PX", "3000")]
        let lines = [
            "# Keyspace", "db0:keys=1,expires=0,avg_ttl=0,keys_with_volatile_items=0",
            "db7:keys=5,expires=2,avg_ttl=2000,keys_with_volatile_items=2", "",
        ]
        #expect(try client.ask("INFO", "keyspace").contains(lines.joined(separator: "\r\n")))
    }
}
