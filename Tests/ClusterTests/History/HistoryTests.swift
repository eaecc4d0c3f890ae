import DecreeFuzzing
import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Foundation
import Synchronization
import Testing

private let whole = "  low: { keys: \"*\" }"
private let split = "  low: { keys: \"..n\" }\n  high: { keys: \"n..\", from: low }"

extension Cluster {
    fileprivate func follow(_ options: String...) throws -> ChildProcess {
        let words = [DecreeExecutable.path, "backup", "--follow", "--endpoint", "\(nodes[0].client)", "--out", followed] + options
        let follower = try ChildProcess(words, standardError: followed + ".log")
        reachedInstant()
        return follower
    }

    /// Backs up and deletes all keys, then starts restoring them. Returns the restore's process once it has written something.
    fileprivate func beginRestore(_ options: [String] = []) throws -> ChildProcess {
        let endpoint = ["--endpoint", "\(nodes[0].client)"]
        try decree(["backup", "--out", directory + "/saved"] + endpoint)
        insist("FLUSHALL")
        let words = [DecreeExecutable.path, "restore", "--from", directory + "/saved", "--keys", "*", "--yes"] + endpoint + options
        let restore = try ChildProcess(words, standardError: directory + "/restore.log")
        expect(Deadline(60).wait(pollMilliseconds: 1) { insist("DBSIZE") != .integer(0) }, "the restore writes nothing")
        return restore
    }

    /// Runs `body` while a restore from `beginRestore` is paused.
    fileprivate func duringRestore(_ options: String..., body: () -> Void) throws {
        let restore = try beginRestore(options)
        defer { restore.killAndWait() }
        restore.pause()
        body()
        restore.signal(SIGCONT)
        expect(restore.wait(seconds: 120) == .exited(0), "the restore fails: see restore.log")
    }

    @discardableResult fileprivate func restoreKeys(_ options: String..., from path: String? = nil) throws -> String {
        try decree(["restore", "--from", path ?? followed, "--endpoint", "\(nodes[0].client)", "--keys"] + options)
    }
}

extension ClusterTests {
    @Suite("shows a key's past")
    struct KeysPast {
        @Test(.timeLimit(.minutes(5))) func historyListsBatchedWritesIndividually() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: whole)) { cluster in
                try cluster.startAll()
                cluster.insist("RPUSH", "list", "a")
                let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
                let lines = ["EXPIRE list 1000", "SET list text KEEPTTL", "SET k 5", "SET k 0 NX", "INCR list", "INCR k", "PERSIST list"]
                try client.send(lines.map { $0.split(separator: " ").map(String.init) })
                let replies = try lines.map { _ in try client.reply() }
                #expect(replies.suffix(2) == [.integer(6), .integer(1)])
                let changes = try cluster.history(of: "k", in: "dc1").changes
                #expect(changes.map(\.value) == ["5", "6"])
                #expect(changes.map(\.hasWaited) == [false, false])
                let slot = try #require(changes.first?.slot)
                for (view, positions) in [("log_entries", "2,3,5"), ("log_writes", "2,3,5"), ("writes", "2,5")] {
                    let query = "SELECT group_concat(position) FROM \(view) WHERE key = 'k' AND slot = \(slot)"
                    try cluster.script("decree sql dc1 \"\(query)\"", says: positions)
                }
                #expect(changes.map(\.name) == ["low:\(slot).2", "low:\(slot).5"])
                try cluster.script("decree sql dc1 \"SELECT name FROM writes WHERE command_name GLOB 'INCR*'\"", says: changes[1].name)
                let before = "SELECT group_concat(key || '=' || value || (expires_at IS NULL), ' ') FROM strings"
                try cluster.script("decree sql dc1 --before \(changes[1].name) \"\(before)\"", says: "k=51 list=text0\n")
                try cluster.script("decree sql dc1 --before \(slot).7 'SELECT 1'", endsWith: 78, says: "no command at that position")
                try cluster.script("decree sql dc1 --before \(slot) 'SELECT 1'", says: "holds 7 commands of one pipeline")
            }
        }

        @Test(.timeLimit(.minutes(10))) func historyOfRandomCommandsMatchesWhatClientsRead() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: whole)) { cluster in
                try cluster.startAll()
                cluster.insist("DBSIZE")
                let follower = try cluster.follow()
                defer { follower.killAndWait() }
                var past = RandomPast(seed: TestSeeds.first, try RESPClient(cluster.nodes[0].client, seconds: 60))
                var instants: [(time: String, keys: [String: KeyState])] = []
                for round in 0..<4 {
                    if round == 1 { try cluster.apply(shards: split) }
                    if round == 2 { try past.send("FLUSHALL") }
                    try past.run(count: 60)
                    instants.append((cluster.reachedInstant(), try past.read()))
                }
                for key in RandomPast.keys {
                    for path in ["followed", "dc1"] {
                        var history = try cluster.history(of: key, in: path)
                        cluster.expect(
                            RandomPast.changes(among: history.states) == past.changes(of: key), "another past of \(key) in \(path)")
                        cluster.expect(history.changes.allSatisfy { ($0.cause == "command") == ($0.node == "dc1") }, "a node is wrong")
                        history.changes.removeAll { $0.type == "none" }
                        cluster.expect(RandomPast.changes(among: history.states) != past.changes(of: key), "an omission is not found")
                    }
                }
                for (time, keys) in instants {
                    let rows = try cluster.succeed("sql", "--until", time, cluster.followed, KeyState.query)
                    cluster.expect(KeyState.all(inRows: rows) == keys, "sql --until \(time) has other keys")
                    let own = try cluster.succeed("sql", "--partial", "--until", time, cluster.data(of: cluster.nodes[0]), KeyState.query)
                    cluster.expect(KeyState.all(inRows: own) == keys, "the running node has other keys at \(time): \(own.prefix(300))")
                    let before = try past.read()
                    try cluster.restoreKeys("*", "--until", time)
                    cluster.expect(try past.read() == before, "keys have changed without --yes")
                    try cluster.restoreKeys("?[12]", "--until", time, "--yes")
                    let expected = keys.filter { !$0.key.hasSuffix("3") }.merging(before.filter { $0.key.hasSuffix("3") }) { $1 }
                    cluster.expect(try past.read() == expected, "restore --until \(time) gives other keys")
                    cluster.expect(cluster.insist("DBSIZE") == .integer(Int64(expected.count)), "a draft is left")
                    let again = try cluster.restoreKeys("?[12]", "--until", time)
                    cluster.expect(again.contains("0 to create, 0 to overwrite, 0 to delete"), again)
                }
            }
        }

        /// A restored node's log starts from a table state that the node no longer has, as a compacted log does.
        @Test(.timeLimit(.minutes(10))) func keyHistoryWithoutBaseSnapshotShowsNoWrongValue() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: whole)) { cluster in
                try cluster.startAll()
                cluster.insist("MSET", "a1", "100", "n1", "100")
                try cluster.script("decree backup --endpoint \(cluster.nodes[0].client) --out saved", says: "")
                cluster.kill(cluster.nodes)
                try cluster.script("rm -r dc1; decree restore --from saved --node dc1 --data dc1", says: "")
                try cluster.startAll()
                cluster.insist("DBSIZE")
                var past = RandomPast(seed: TestSeeds.first, try RESPClient(cluster.nodes[0].client, seconds: 60))
                for line in ["INCR a1", "SET a1 1", "INCR a1"] { try past.send(line) }
                try past.run(count: 100)
                try cluster.apply(shards: split)
                try past.send("FLUSHALL")
                try past.run(count: 100)
                cluster.expect(
                    try cluster.history(of: "a1", in: "dc1").changes.prefix(3).map(\.value) == [nil, "1", "2"], "a1 begins wrong")
                for key in RandomPast.keys {
                    let history = try cluster.history(of: key, in: "dc1")
                    var rest = past.changes(of: key).makeIterator()
                    let isTrue = RandomPast.changes(among: history.states).allSatisfy { state in
                        while let next = rest.next() { if next == state { return true } }
                        return false
                    }
                    cluster.expect(isTrue && history.changes.count >= past.changes(of: key).count - 1, "another past of \(key)")
                    cluster.expect(history.notes.contains { $0.contains("Z only; decree backup --follow") }, "\(history.notes)")
                }
            }
        }

        @Test(.timeLimit(.minutes(5))) func keysDeletedByLongCrossShardFlushCanBeRestored() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: "  low: { keys: \"..n\" }\n  high: { keys: \"n..\" }")) { cluster in
                try cluster.startAll()
                cluster.insist("EVAL", "for i = 1, 3000 do redis.call('SET', 'a' .. i, i) end", "1", "a1")
                cluster.insist("COPY", "a3000", "a3000", "DB", "1")
                let follower = try cluster.follow()
                defer { follower.killAndWait() }
                cluster.insist("HSET", "a30000", "f", "v")
                cluster.insist("SET", "a3000", "refused", "NX")
                cluster.insist("FLUSHDB")
                cluster.insist("MSET", "a300", "newer", "a300x", "later")
                cluster.reachedInstant()
                let changes = try cluster.history(of: "a3000", in: "followed").changes
                guard changes.map(\.commands) == [[], ["SELECT 0", "FLUSHDB"]] else { return cluster.fail("\(changes)") }
                cluster.expect(try cluster.history(of: "a3000", in: "followed", "--database 1").changes.count == 1, "the other database")
                let writes = "SELECT group_concat(key, ' ') FROM writes WHERE key GLOB 'a3000*'"
                try cluster.script("decree sql followed \"\(writes)\"", says: "\na30000 a30000\n")
                let entry = "\(changes[1].shard):\(changes[1].slot)"
                try cluster.script("decree sql followed --before \(entry) \"\(writes)\"", says: "\na30000\n")
                try cluster.script(
                    "decree export --from followed --before \(entry) --keys 'a300?' --database 0 --out some.rdb", says: "has 1 key ")
                try cluster.restoreKeys("a300*", "--before", entry, "--only-missing", "--yes")
                let values = cluster.insist("MGET", "a3000", "a300", "a300x", "a1").items + [cluster.insist("HGET", "a30000", "f")]
                cluster.expect(values.map(\.text) == ["3000", "newer", "later", nil, "v"], "\(values)")
            }
        }

        @Test(.timeLimit(.minutes(3))) func keyRestoreFromOneShardFileLeavesOtherShardsAlone() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: "  low: { keys: \"..n\" }\n  high: { keys: \"n..\" }")) { cluster in
                try cluster.startAll()
                cluster.insist("MSET", "a", "1", "n", "1")
                try cluster.script("decree backup --endpoint \(cluster.nodes[0].client) --out saved", says: "")
                cluster.insist("MSET", "a", "2", "b", "2")
                try cluster.restoreKeys("*", "--yes", from: cluster.directory + "/saved/low.sqlite")
                cluster.expect(cluster.insist("MGET", "a", "b", "n").items.map(\.text) == ["1", nil, "1"], "other values")
                cluster.insist("SET", "c", "later")
                cluster.expect(try cluster.restoreKeys("c", from: cluster.directory + "/saved").contains("delete 'c'"), "a single name")
                try cluster.script("decree restore --from saved --keys $(printf 'c\\377')", endsWith: 64, says: "UTF-8")
            }
        }

        @Test(.timeLimit(.minutes(3))) func historyWorksWhenLogEndsInsideTransaction() async throws {
            try await withCluster(try Cluster(shards: "  low: { keys: ..n }\n  high: { keys: n.. }")) { cluster in
                try cluster.startServing()
                let follower = try cluster.follow()
                defer { follower.killAndWait() }
                let isOver = Mutex(false)
                let writer = Worker("writer") { while !isOver.withLock({ $0 }) { cluster.insist("MSET", "a", "1", "z", "1") } }
                defer {
                    isOver.withLock { $0 = true }
                    writer.join()
                }
                let hasMetOne = Deadline(90).wait {
                    (try? cluster.succeed("history", "z", "--from", cluster.followed))?.contains("holds the key where") == true
                }
                cluster.expect(hasMetOne, "no log has ended within a transaction")
            }
        }

        @Test(.timeLimit(.minutes(3))) func restoreFromLaggingNodeRefusesTimeBeyondItsLog() async throws {
            try await withCluster(try Cluster(shards: "  all: { keys: '*', leader: dc1 }")) { cluster in
                let behind = cluster.nodes[2]
                try cluster.startServing()
                cluster.insist("SET", "account", "100")
                cluster.insist("SET", "other", "100", at: 2)
                try #require(Deadline(60).wait { cluster.status(behind)?.map?.epoch == 1 })
                _ = cluster.terminate(behind)
                try FileManager.default.createDirectory(atPath: cluster.directory + "/scratch", withIntermediateDirectories: false)
                cluster.insist("SET", "account", "250")
                let source = "--from dc3 --until \(Int(Date().timeIntervalSince1970) + 1)"
                let keys = "decree restore \(source) --keys 'acc*' --endpoint \(cluster.nodes[0].client) --yes"
                for command in [
                    keys, "decree restore \(source) --config \(cluster.configuration) --out saved", "decree export \(source) --out x.rdb",
                ] {
                    try cluster.script(command, endsWith: 78, says: "not known to reach that instant in all")
                }
                let query = source.replacing("--from dc3 ", with: "") + " dc3 'SELECT value FROM strings'"
                try cluster.script("decree sql \(query)", endsWith: 69, says: "may be incomplete")
                cluster.expect(cluster.insist("GET", "account").text == "250", "a refused restore has written")
                try cluster.script("decree export \(source) --from dc2 --keys account --out x.rdb", says: "has 1 key")
                try cluster.script(keys + " --allow-missing-writes", says: "has put back 1 key")
            }
        }

        @Test(.timeLimit(.minutes(5))) func sqlWithBeforeOptionShowsTheValueBeforeThatWrite() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: "  low: { keys: \"..n\" }\n  high: { keys: \"n..\" }")) { cluster in
                try cluster.startAll()
                cluster.insist("MSET", "a", "0", "n", "0")
                let both = ["EVAL", "redis.call('INCR', KEYS[1]) redis.call('INCR', KEYS[2])", "2", "a", "n"]
                let address = cluster.nodes[0].client
                let clients = [both, both, ["INCR", "a"]].map { words in
                    Worker("increments") {
                        let client = try? RESPClient(address, seconds: 60)
                        for _ in 0..<8 { _ = try? client?.ask(words) }
                    }
                }
                for client in clients { client.join() }
                let changes = try cluster.history(of: "a", in: "dc1").changes
                cluster.expect(changes.last?.value == cluster.insist("GET", "a").text, "the history ends with another value")
                for (former, change) in zip(changes, changes.dropFirst()) where !change.hasWaited {
                    let query = "SELECT 'it was ' || value FROM strings WHERE key = 'a'"
                    try cluster.script("decree sql --before low:\(change.slot) dc1 \"\(query)\"", says: "it was \(former.value ?? "")\n")
                }
            }
        }

        @Test(.timeLimit(.minutes(3))) func flushDuringKeyRestoreLeavesNoPartialKey() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: whole)) { cluster in
                try cluster.startAll()
                for part in 1...10 {
                    cluster.insist(["HSETEX", "h", "EX", "9999", "FIELDS", "500"] + (1...500).flatMap { ["\($0).\(part)", "1"] })
                }
                try cluster.duringRestore { cluster.insist("FLUSHALL") }
                cluster.expect([0, 5000].map(Reply.integer).contains(cluster.insist("HLEN", "h")), "the hash is back in part")
                // If the draft key were lost just before its rename, a DEL sent with that rename would lose the live key.
                cluster.insist("SET", "h", "live")
                try cluster.restoreKeys("h", "--yes", from: cluster.directory + "/saved")
                try cluster.script("mkdir scratch; decree history h --from dc1 | grep -v 'DEL h'", says: "RENAME")
            }
        }

        @Test(.timeLimit(.minutes(3))) func restoreAndExportSkipTemporaryKeysOfUnfinishedRestore() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: whole)) { cluster in
                try cluster.startAll()
                cluster.insist("MSET", "kept", "1", "decree-restore:8123456789abcdef", "half")
                try cluster.script("decree backup --out saved --endpoint \(cluster.nodes[0].client)", says: "")
                cluster.insist("FLUSHALL")
                try cluster.restoreKeys("*", "--yes", from: cluster.directory + "/saved")
                #expect(cluster.insist("KEYS", "*").items.map(\.text) == ["kept"])
                try cluster.script("decree export --from saved --out dump.rdb", says: "has 1 key ")
            }
        }

        @Test(.timeLimit(.minutes(3))) func exportReportsIndexThatNeedsShellOnlyFunction() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: whole)) { cluster in
                try cluster.startAll()
                cluster.insist("SET", "kept", "1")
                try cluster.script("decree backup --out saved --endpoint \(cluster.nodes[0].client)", says: "")
                try cluster.script("sqlite3 saved/*.sqlite 'CREATE INDEX mine ON key_values (sha3(value))'", says: "")
                try cluster.script("decree export --from saved --out dump.rdb", endsWith: 74, says: #"its index "mine" needs a function"#)
                try cluster.script("sqlite3 saved/*.sqlite 'DROP INDEX mine'; decree export --from saved --out dump.rdb", says: "has 1 key")
            }
        }

        @Test(.timeLimit(.minutes(3))) func keyRestoreContinuesWhenKeysExpireMeanwhile() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: whole)) { cluster in
                try cluster.startAll()
                for part in 0..<4 {
                    cluster.insist(
                        "EVAL", "for i = \(part), 2000, 4 do redis.call('SADD', i, 1) redis.call('PEXPIRE', i, 8000 - 3 * i) end", "0")
                }
                cluster.insist("SADD", "last", "1")
                try cluster.duringRestore("--only-missing") {
                    _ = Deadline(60).wait { [.integer(0), .integer(1)].contains(cluster.insist("DBSIZE")) }
                }
                cluster.expect(cluster.insist("SCARD", "last") == .integer(1), "the last key is not back")
            }
        }

        @Test(.timeLimit(.minutes(4)), arguments: [false, true]) func keyRestoreDoesNotRetryWriteWithUnknownOutcome(disconnects: Bool)
            async throws
        {
            let shard = "  low: { keys: \"*\", leader: dc2 }"
            try await withCluster(try Cluster(shards: shard, settings: "request-timeout: 2s")) { cluster in
                try cluster.startAll()
                for part in 0..<40 { cluster.insist(["MSET"] + stride(from: part, through: 20000, by: 40).flatMap { ["\($0)", "old"] }) }
                let restore = try cluster.beginRestore()
                defer { restore.killAndWait() }
                cluster.pause(cluster.nodes[0])
                // Wait longer than the 14 s after which other requests are retried.
                _ = restore.wait(seconds: disconnects ? 1 : 17)
                if disconnects { cluster.kill([cluster.nodes[0]]) } else { cluster.resume(cluster.nodes[0]) }
                if restore.wait(seconds: 120) == .exited(0) {
                    cluster.expect(cluster.insist("DBSIZE", at: 1) == .integer(20001), "keys are missing")
                } else {
                    try cluster.script("grep 'could still carry' restore.log", says: disconnects ? "unknown" : "INDETERMINATE")
                }
                try cluster.script("grep -E 'tries again.*(\(cluster.nodes[0].client)|INDETERMINATE)' restore.log", endsWith: 1, says: "")
            }
        }

        @Test(.timeLimit(.minutes(3))) func keyRestoreFromLaggingNodeDeletesNoKey() async throws {
            try await withCluster(try Cluster(shards: whole)) { cluster in
                try cluster.startAll()
                cluster.insist("SET", "a", "1", at: 2)
                _ = cluster.terminate(cluster.nodes[2])
                cluster.insist("SET", "b", "2")
                try cluster.restoreKeys("b", "--yes", "--allow-missing-writes", from: cluster.directory + "/dc3")
                cluster.expect(cluster.insist("GET", "b").text == "2", "the key is gone")
            }
        }

        /// Each tool must see both keys exactly once, or fail, or report what is missing.
        @Test(.timeLimit(.minutes(5))) func eachToolAcceptsOrRefusesEachKindOfDataPath() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: whole)) { cluster in
                try cluster.startAll()
                cluster.insist("SET", "a", "1")
                let follower = try cluster.follow()
                cluster.insist("SET", "b", "2")
                cluster.reachedInstant()
                follower.killAndWait()
                try cluster.script(
                    "for out in plain one.sqlite; do decree backup --endpoint \(cluster.nodes[0].client) --out $out; done", says: "")
                cluster.kill(cluster.nodes)
                try cluster.script(
                    """
                    mkdir scratch; cp -rL dc1 copied; cp -r dc1/low copied/low.bak; cp -r dc1/low copied/low-old; tar cf plain.tar plain
                    cp dc1/low/ledger.sqlite mine.sqlite; sqlite3 other.sqlite 'CREATE TABLE t (x)'; cp -r plain indexed; cp -r followed analyzed
                    sqlite3 indexed/low.sqlite "CREATE UNIQUE INDEX own ON key_values (CAST(value AS TEXT) ->> '$'); VACUUM"
                    sqlite3 analyzed/2*/low.sqlite ANALYZE; sqlite3 -readonly copied/low/table.sqlite 'SELECT count(*) FROM strings'
                    """, says: "2")
                try cluster.script(
                    "sqlite3 -readonly copied/low/table.sqlite \"VACUUM INTO 'vacuumed.sqlite'\"; decree verify vacuumed.sqlite",
                    endsWith: 74,
                    says: "may lack its last writes")
                for change in ["DROP INDEX key_values_by_expiry", "ALTER TABLE key_values ADD COLUMN note"] {
                    try cluster.script(
                        "rm -rf altered; cp -r plain altered; sqlite3 altered/low.sqlite '\(change)'; decree verify altered", endsWith: 74,
                        says: "is not the file that was backed up")
                }
                let tools = [
                    ("sql $path \"SELECT count(*) || ' keys' FROM strings\"", "2 keys"), ("history b --from $path", "SET b 2"),
                    ("verify $path", ": sound"), ("inspect $path", "promise"), ("export --from $path --out out", "has 2 keys"),
                    ("restore --from $path --config cluster.yaml --node dc1 --data out; decree inspect out | grep keys", " 2\n"),
                ]
                let kinds: [(paths: [String], codes: [Int32])] = [
                    (["dc1", "dc1/", "copied"], [0, 0, 0, 0, 0, 0]),
                    (["dc1/low", "dc1/low/table.sqlite", "dc1/low/ledger.sqlite", "copied/low/table.sqlite"], [0, 0, 0, 0, 78, 78]),
                    (["plain", "one.sqlite", "indexed"], [0, 78, 0, 74, 0, 0]),
                    (["followed", "followed/2*", "analyzed"], [0, 0, 0, 74, 0, 0]),
                    (["plain.tar", "mine.sqlite", "plain/backup.json"], [64, 64, 64, 64, 64, 64]),
                    (["other.sqlite"], [74, 74, 74, 74, 74, 74]), (["absent"], [78, 78, 74, 74, 78, 78]),
                ]
                for (paths, codes) in kinds {
                    for (path, (tool, code)) in paths.flatMap({ path in zip(tools, codes).map { (path, $0) } }) {
                        try cluster.script(
                            "rm -rf out; path=\(path); decree \(tool.0)", endsWith: code,
                            says: code == 0 ? tool.1 : path.replacing("*", with: ""))
                    }
                }
                try cluster.script("decree sql followed/2*/low.sqlite 'SELECT 1'", says: "lacks the writes")
                try cluster.script("decree export --from followed/2*/low.sqlite --out out", endsWith: 78, says: "lacks the writes")
                try cluster.script(
                    "sqlite3 indexed/low.sqlite 'DROP TRIGGER key_values_delete; DELETE FROM key_values'; decree verify indexed",
                    endsWith: 74, says: "DAMAGED")
                try cluster.script("decree sql dc1 \"SELECT key || shard FROM log_entries WHERE key = 'b'\"", says: "blow")
                try cluster.script("decree histroy b", endsWith: 64, says: "did you mean decree history?")
            }
        }
    }
}
