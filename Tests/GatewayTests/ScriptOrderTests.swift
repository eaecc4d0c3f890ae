import DecreeRESP
import DecreeCommands
import DecreeGateway
import DecreeReplica
import DecreeRouting
import DecreeShardState
import Testing

/// What a script sees of the keyspace and of its user's permissions.
@Suite struct ScriptViewTests {
    @Test(arguments: [
        ("redis.call('DEL', 'a') redis.call('SET', 'b', 1) return redis.call('KEYS', '*')", "*2\r\n$4\r\ntext\r\n$1\r\nb\r\n"),
        ("redis.call('INCR', 'a') return redis.call('SCAN', 0)[2]", "*2\r\n$1\r\na\r\n$4\r\ntext\r\n"),
        ("redis.call('SET', 'b', 1) redis.call('SET', 'c', 1) return redis.call('KEYS', '[ac]')[2]", "$1\r\nc\r\n"),
        ("redis.call('FLUSHALL') redis.call('SADD', 'a', 1) return redis.call('SCAN', 0, 'TYPE', 'set')[2]", "*1\r\n$1\r\na\r\n"),
        ("redis.call('DEL', 'a', 'text') redis.call('SET', 'b', 1) return redis.call('RANDOMKEY')", "$1\r\nb\r\n"),
        ("redis.call('DEL', 'a', 'text') return redis.call('RANDOMKEY')", "$-1\r\n"),
    ])
    func keyListingCommandsInScriptSeeItsOwnWrites(script: String, reply: String) throws {
        #expect(try ScriptShard().evaluate(script).reply == reply)
    }

    @Test func readingPendingEntriesAgainCountsADelivery() throws {
        let script = """
            redis.call('XGROUP', 'CREATE', 's', 'g', 0, 'MKSTREAM') redis.call('XADD', 's', '*', 'f', 1)
            for _, id in ipairs({'>', '0'}) do redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 's', id) end
            return redis.call('XPENDING', 's', 'g', '-', '+', 1)[1][4]
            """
        #expect(try ScriptShard().evaluate(script).reply == ":2\r\n")
    }

    @Test(arguments: [
        ("return redis.call('WAIT', 1, 0)", ":0\r\n"), ("return redis.call('WAITAOF', 1, 1, 0)", "*2\r\n:0\r\n:0\r\n"),
        ("return select(2, pcall(server.log)):sub(5, 14) .. select(2, pcall(redis.log)):sub(5, 13)", "$19\r\nserver.logredis.log\r\n"),
        ("return select('#', unpack({}, -2147483648, -2147483646))", ":3\r\n"),
        ("redis.call('RPUSH', 'l', 1, '', -1) return redis.call('SORT', 'l')[2]", "$0\r\n\r\n"),
        ("redis.call('ZADD', 's', 'inf', 'a') return redis.call('ZINTER', 2, 's', 's', 'WEIGHTS', 1, 0, 'WITHSCORES')[2]", "$1\r\n0\r\n"),
        (
            """
            redis.call('XADD', 's', 1, 'f', 1) redis.call('XGROUP', 'CREATE', 's', 'g', 0)
            redis.call('XCLAIM', 's', 'g', 'c', 0, 1, 'FORCE') redis.call('XCLAIM', 's', 'g', 'd', 0, 9)
            return {redis.call('XPENDING', 's', 'g', '-', '+', 1)[1][4], #redis.call('XINFO', 'CONSUMERS', 's', 'g')}
            """, "*2\r\n:2\r\n:2\r\n"
        ),
    ])
    func scriptEdgeCasesMatchRedis(script: String, reply: String) throws {
        #expect(try ScriptShard().evaluate(script).reply == reply)
    }

    @Test func scriptCannotFlushDatabaseAfterWritingToAnother() throws {
        let script = "redis.call('SELECT', 1) redis.call('SET', 'b', 1) redis.call('SELECT', 0) return redis.pcall('FLUSHDB')"
        #expect(try ScriptShard().evaluate(script).reply.hasPrefix("-ERR a script can't empty one database"))
    }

    @Test(arguments: [
        ("'GET', 'a'", ":1\r\n"), ("'GET', 'text'", "$-1\r\n"), ("'DEL', 'a'", "$-1\r\n"),
        ("'NOTHING'", "-ERR Invalid command passed to redis.acl_check_cmd()"), ("'GET'", "-ERR Wrong number of args"),
        ("", "-ERR Please specify at least one argument"), ("'GET', {}", "-ERR Lua redis lib command arguments must be"),
    ])
    func aclCheckCmdReportsUsersPermissions(command: String, reply: String) throws {
        let shard = try ScriptShard()
        shard.engine.setACLUsers(try Users(text: "user a on nopass ~a +@all -del")) { _, _ in Issue.record("a question is no denial") }
        let requests = [["EVAL", "return redis.acl_check_cmd(\(command))", "0"].map { Array($0.utf8) }]
        #expect(
            try shard.reply(try shard.run(Procedure(requests: requests.map(CopiedArguments.init), keys: [], user: Array("a".utf8))))
                .hasPrefix(reply))
    }
}

/// What a client's node does before it sends scripts and transactions.
@Suite struct ScriptOrderTests {
    @Test(arguments: [["FCALL", "f"], ["FCALL_RO", "f"], ["EVAL", "return 1"]])
    func scriptWithTooLongKeyIsRefused(words: [String]) throws {
        let client = try TestClient()
        let key = String(repeating: "k", count: 70_000)
        #expect(try client.ask(words[0], words[1], "2", "a", key).hasPrefix("-ERR key of 70000 bytes"))
        _ = try client.ask("MULTI")
        #expect(try client.ask(words[0], words[1], "1", key).hasPrefix("-ERR key of 70000 bytes"))
        #expect(try client.ask("EXEC").hasPrefix("-EXECABORT"))
        #expect(client.service.requests.isEmpty)
    }

    @Test func transactionWithScriptIsRoutedByWatchedKeysToo() throws {
        let client = try TestClient()
        try client.send(request("WATCH", "lock") + request("MULTI") + request("EVAL", "return 1", "1", "x") + request("EXEC"))
        guard case .command(let command)? = client.service.requests.last else { return #expect(Bool(false), "no command was sent") }
        #expect(command.keys.all == [Array("x".utf8), Array("lock".utf8)])
    }

    @Test func pipelinedReadWaitsForEarlierWatch() throws {
        let client = try TestClient()
        client.service.answersAtOnce = false
        try client.send(request("WATCH", "a") + request("GET", "a"))
        #expect(client.service.waitingCount == 1)
    }
}
