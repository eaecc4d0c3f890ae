import DecreeFuzzing
import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Foundation
import Testing

private let twoShards = "  low: { keys: \"..n\" }\n  high: { keys: \"n..\" }"

/// Runs `body` on a single node with two shards and a continuous backup.
private func withFollowedNode(_ body: @escaping @Sendable (Cluster, _ follower: ChildProcess) throws -> Void) async throws {
    try await withCluster(try Cluster(nodeCount: 1, shards: twoShards)) { cluster in
        try cluster.startServing()
        try cluster.script("mkdir scratch", says: "")
        let follower = try cluster.startFollower()
        defer { follower.killAndWait() }
        try body(cluster, follower)
    }
}

extension Cluster {
    /// Sends requests, separated by `;`, as one pipeline, and returns their replies.
    @discardableResult fileprivate func pipeline(_ text: String) throws -> [Reply] {
        let requests = text.split(separator: ";").map { $0.split(separator: " ").map(String.init) }
        let client = try RESPClient(nodes[0].client, seconds: 60)
        try client.send(requests)
        return try requests.map { _ in try client.reply() }
    }

    fileprivate func expectValues(_ expected: KeyValuePairs<String, String?>, _ location: SourceLocation = #_sourceLocation) {
        let found = insist(["MGET"] + expected.map(\.key)).items.map(\.text)
        expect(found == expected.map(\.value), "\(expected.map(\.key)) are \(found)", location)
    }
}

extension ClusterTests {
    @Suite("undoes commands")
    struct Undoing {
        @Test(.timeLimit(.minutes(30)), .enabled(if: Program.path(of: "cc") != nil, "no C compiler"))
        func randomUndosAgreeWithAModel() async throws {
            let roundCount = 200
            try await withCluster(try Cluster(shards: "  low: { keys: '*', leader: dc2 }")) { cluster in
                try cluster.start(cluster.nodes[0])
                try cluster.start(cluster.nodes[1], with: try cluster.clockAhead(milliseconds: 400) + cluster.command(cluster.nodes[1]))
                try cluster.start(cluster.nodes[2])
                cluster.waitUntilServing()
                let follower = try cluster.startFollower()
                defer { follower.killAndWait() }
                let (reference, reader) = (
                    try RESPClient(cluster.nodes[0].client, seconds: 60), try RESPClient(cluster.nodes[0].client, seconds: 60)
                )
                _ = try reference.ask(["SELECT", "1"])
                var models = (0..<3).map { UndoModel(client: $0, seed: TestSeeds.first) }
                var conflictCount = 0
                for round in 0..<roundCount {
                    if round == roundCount / 8 {
                        try cluster.apply(shards: "  low: { keys: ..n, leader: dc2 }\n  high: { keys: n.., from: low, leader: dc3 }")
                        cluster.reachedInstant()
                    }
                    if round == roundCount / 2 {
                        cluster.kill([cluster.nodes[2]])
                        cluster.insist("MSET", "a", "1", "z", "1")
                        try cluster.start(cluster.nodes[2])
                        cluster.expect(Deadline(60).wait { cluster.leader(of: "high")?.name == "dc3" }, "dc3 does not lead again")
                    }
                    let pipelines = try models.indices.map {
                        (try RESPClient(cluster.nodes[$0 % 2].client, seconds: 60), try models[$0].nextPipeline(reference))
                    }
                    for (client, requests) in pipelines { try client.send(requests) }
                    for (client, requests) in pipelines { for _ in requests { _ = try client.reply() } }
                    let own = round % models.count
                    let chosen = models[own].choose()
                    let names = try chosen.compactMap(models[own].place).map { key, index in
                        _ = try KeyState.read(key, reader)
                        let lines = try cluster.history(of: key, in: "dc1").changes.filter { $0.cause == "command" }
                        try #require(
                            lines.count == models[own].changes.count { $0.key == key }, "round \(round): another history of \(key)")
                        return lines[index].name
                    }
                    let overwrites = round % 7 == 0
                    let conflicts = models[own].undo(chosen, overwrites: overwrites)
                    let options = names.joined(separator: " ") + " --yes" + (overwrites ? " --overwrite" : "")
                    let printed = try cluster.undo(options, endsWith: conflicts.isEmpty ? 0 : 65)
                    try #require(Set(printed.keys(to: "conflict")) == conflicts, "round \(round): other conflicts of \(options)")
                    conflictCount += conflicts.isEmpty ? 0 : 1
                    for model in models {
                        for key in model.keys {
                            try #require(
                                try KeyState.read(key, reader) == model.states[key] ?? KeyState(), "round \(round): \(key) after \(options)"
                            )
                        }
                    }
                    for key in printed.keys.map(\.key) {
                        _ = try reference.ask(["DEL", key])
                        _ = try reader.ask(["COPY", key, key, "DB", "1"])
                    }
                }
                cluster.expect(roundCount / 10..<roundCount * 9 / 10 ~= conflictCount, "\(conflictCount) undos had conflicts")
            }
        }

        @Test(.timeLimit(.minutes(3))) func undoRevertsOneCommandOfPipelineAndCanItselfBeUndone() async throws {
            try await withFollowedNode { cluster, _ in
                try cluster.pipeline("SET price 10;SET price 11 EX 5000;SET order paid;SET price oops;SET other later")
                let mistake = try cluster.lastCommand(of: "price")
                cluster.expect(try cluster.undo(mistake).keys(to: "overwrite") == ["price"], "another plan")
                cluster.expectValues(["price": "oops"])
                let done = try cluster.undo(mistake + " --yes")
                cluster.expectValues(["price": "11", "order": "paid", "other": "later"])
                cluster.expect(cluster.insist("TTL", "price") != .integer(-1), "the TTL is lost")
                cluster.expect(try cluster.undo(mistake + " --yes").keys(to: "keep") == ["price"], "a second run does something")
                try cluster.undo(try #require(done.notes.last).replacing("to undo this:", with: "--yes"))
                cluster.expectValues(["price": "oops"])
                cluster.expect(cluster.insist("KEYS", "*decree*").items.isEmpty, "a key of the tool is left")
            }
        }

        @Test(.timeLimit(.minutes(3))) func undoRevertsBatchedCommandsSinglyAndTransactionsWhole() async throws {
            try await withFollowedNode { cluster, _ in
                try cluster.pipeline("MSET a1 1 z1 1;MSET a2 1 z2 1;MULTI;SET a3 1;SET z3 1;SET z4 1;EXEC;MSET a5 1 z5 1;RPUSH l x y z")
                try cluster.pipeline("MSET a6 1 z6 1;LPOP l;LPOP l")
                let (second, third) = (try cluster.lastCommand(of: "z2"), try cluster.lastCommand(of: "z4"))
                cluster.expect(second.dropLast(2) == third.dropLast(2), "\(second) and \(third) are not joined")
                cluster.expect(try cluster.undo(third + " --yes").commands.allSatisfy(\.isTransaction), "the plan does not say so")
                try cluster.undo("\(second) \(try cluster.lastCommand(of: "l")) --yes")
                cluster.expectValues(["a1": "1", "z1": "1", "a2": nil, "z2": nil, "a3": nil, "z3": nil, "z4": nil, "a5": "1", "z5": "1"])
                cluster.expect(cluster.insist("LRANGE", "l", "0", "-1").items.map(\.text) == ["y", "z"], "another list")
                try cluster.script(
                    "decree restore --from dc1 --before \(third) --exact-key z4 --endpoint \(cluster.nodes[0].client)", endsWith: 78,
                    says: "has joined it")
            }
        }

        @Test(.timeLimit(.minutes(5)), arguments: ["FLUSHDB", "FLUSHALL"]) func undoOfFlushRestoresAllTypesButKeepsLaterWrites(
            flush: String
        )
            async throws
        {
            try await withFollowedNode { cluster, _ in
                cluster.insist("EVAL", "for i = 1, 3000 do redis.call('SET', 'a' .. i, i) redis.call('HSET', 'big', i, i) end", "1", "a1")
                try cluster.pipeline(
                    "COPY a1 a1 DB 1;ZADD z 1.5 m;HSET h f 1 g 2;HEXPIRE h 5000 FIELDS 1 f;XADD x 1-1 f v;XGROUP CREATE x g 0")
                try cluster.pipeline("XREADGROUP GROUP g c STREAMS x >;SADD s 1 2;RPUSH l 2 1")
                let reads =
                    "DBSIZE;HLEN big;ZSCORE z m;HPEXPIRETIME h FIELDS 2 f g;XRANGE x - +;XPENDING x g;SMEMBERS s;LRANGE l 0 -1;SELECT 1;GET a1"
                let before = try cluster.pipeline(reads)
                let since = cluster.reachedInstant()
                try cluster.pipeline("\(flush);SET a3000 later")
                let printed = try cluster.undo("--since \(since) --command \(flush.lowercased()) --yes", endsWith: 65)
                cluster.expect(printed.keys(to: "conflict") == ["a3000"], "other conflicts")
                cluster.expect(try cluster.pipeline(reads) == before, "other values")
                cluster.expectValues(["a2999": "2999", "a3000": "later"])
            }
        }

        @Test(.timeLimit(.minutes(3))) func undoUsesExecutionOrderForCommandDelayedByALock() async throws {
            let shards = "  low: { keys: ..n, nodes: [dc1] }\n  high: { keys: n.., nodes: [dc2] }"
            try await withCluster(try Cluster(shards: shards)) { cluster in
                try cluster.startAll()
                cluster.insist("MSET", "a", "first", "z", "first")
                let follower = try cluster.startFollower()
                defer { follower.killAndWait() }
                cluster.pause(cluster.nodes[1])
                let clients = try [["MSET", "a", "locked", "z", "locked"], ["SET", "a", "waited"]].map { request in
                    let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
                    try client.send([request])
                    try cluster.script("until grep -q \(request[2]) dc1/low/ledger.sqlite*; do sleep 0.01; done", says: "")
                    return client
                }
                cluster.resume(cluster.nodes[1])
                for client in clients { try #require(try client.reply().text == "OK") }
                let changes = try cluster.history(of: "a", in: "dc1").changes
                try #require(changes.map(\.hasWaited) == [false, false, true])
                try cluster.undo(changes[2].name + " --yes")
                cluster.expectValues(["a": "locked", "z": "locked"])
                try cluster.undo(changes[1].name + " --yes", endsWith: 65)
                cluster.expectValues(["a": "locked", "z": "first"])
            }
        }

        @Test(.timeLimit(.minutes(3))) func laterNoOpWriteConflictsWithUndoUnlessItIsAPopOrWasRefused() async throws {
            try await withFollowedNode { cluster, _ in
                try cluster.pipeline("SET again 1;RPUSH queue 1;HSET hash f 1;SADD set 1;SET flushed 1")
                try cluster.pipeline("MULTI;DEL again queue;SET hash oops;SADD set 2;EXEC")
                let mistake = try cluster.lastCommand(of: "again")
                try cluster.pipeline("DEL again;LPOP queue;HSET hash f 2;SET queue 1 XX;SADD set 2")
                cluster.expect(
                    try cluster.undo(mistake + " --yes", endsWith: 65).keys(to: "conflict") == ["again", "set"], "other conflicts")
                try cluster.pipeline("DEL flushed")
                let since = cluster.reachedInstant()
                try cluster.pipeline("FLUSHALL")
                cluster.expect(try cluster.undo("--since \(since) --keys 'q*'").keys.map(\.key) == ["queue"], "other keys of the flush")
                try cluster.undo(try cluster.lastCommand(of: "flushed") + " --yes", endsWith: 65)
                cluster.expectValues(["again": nil, "flushed": nil])
            }
        }

        @Test(.timeLimit(.minutes(3))) func undoFailsIfSelectedTransactionIsUndecided() async throws {
            let shards = "  low: { keys: ..n, nodes: [dc1] }\n  high: { keys: n.., nodes: [dc2] }"
            try await withCluster(try Cluster(shards: shards)) { cluster in
                try cluster.startAll()
                cluster.insist("MSET", "a", "first", "z", "first")
                cluster.pause(cluster.nodes[1])
                let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
                try client.send([["MSET", "b", "undecided", "y", "undecided"]])
                try cluster.script("until grep -q undecided dc1/low/ledger.sqlite*; do sleep 0.01; done", says: "")
                cluster.kill([cluster.nodes[1]])
                let printed = try cluster.undo("--since '1h ago' --keys b", from: "dc1", endsWith: 69)
                cluster.expect(printed.notes.contains { $0.contains("has not ended yet in low") }, "\(printed)")
            }
        }

        @Test(.timeLimit(.minutes(3)), .enabled(if: Program.path(of: "cc") != nil, "no C compiler"))
        func undoRefusesTimeRangeWhenStampsAreInTheFuture() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: twoShards)) { cluster in
                try cluster.start(
                    cluster.nodes[0], with: try cluster.clockAhead(milliseconds: 3_600_000) + cluster.command(cluster.nodes[0]))
                cluster.insist("SET", "a", "1")
                cluster.kill(cluster.nodes)
                try cluster.startServing()
                cluster.insist("DEL", "a")
                try cluster.script(
                    "mkdir scratch; decree undo --from dc1 --endpoint \(cluster.nodes[0].client) --since '1m ago' --until '0s ago'",
                    endsWith: 78, says: "a clock was ahead")
                try cluster.undo(try cluster.lastCommand(of: "a") + " --yes", from: "dc1")
                cluster.expectValues(["a": "1"])
            }
        }

        @Test(.timeLimit(.minutes(3))) func undoRevertsOnlyTheNamedPopOfACrossShardBatch() async throws {
            try await withFollowedNode { cluster, _ in
                try cluster.pipeline((1...6).map { "RPUSH z\($0) x y" }.joined(separator: ";"))
                try cluster.pipeline((1...6).map { "LMPOP 2 a\($0) z\($0) LEFT" }.joined(separator: ";"))
                let name = try cluster.lastCommand(of: "z4")
                cluster.expect(name.contains("."), "\(name) is not joined")
                cluster.expect(try cluster.undo(name + " --yes").keys.map(\.key) == ["z4"], "other keys")
                cluster.expect(try cluster.pipeline("LLEN z3;LLEN z4") == [.integer(1), .integer(2)], "other lists")
            }
        }

        @Test(.timeLimit(.minutes(3))) func undoFilteredByDELIgnoresKeysDeletedByOtherCommands() async throws {
            try await withFollowedNode { cluster, _ in
                try cluster.pipeline("MSET bad 1 a 1 b 1;XADD x 1-1 f v")
                let since = cluster.reachedInstant()
                try cluster.pipeline("DEL bad;RENAME a z;EVAL redis.call('DEL',KEYS[1]) 1 b;XSETID x 1-1 ENTRIESADDED 50")
                let printed = try cluster.undo("--since \(since) --command DEL")
                cluster.expect(printed.keys.map(\.key) == ["bad"] && printed.notes.contains { $0.contains("--command EVAL") }, "\(printed)")
                cluster.expect(try cluster.undo("--since \(since) --command EVAL").keys.map(\.key) == ["a", "b", "z"], "other keys")
                cluster.expect(try cluster.undo("--since \(since) --keys x").keys(to: "overwrite") == ["x"], "the stream is kept")
            }
        }

        @Test(.timeLimit(.minutes(5))) func undoReportsHistoryGapIfRemovedShardIsMissing() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: "  low: { keys: '*' }")) { cluster in
                try cluster.startServing()
                try cluster.pipeline("SET z old;DEL z")
                let (mistake, since) = (try cluster.lastCommand(of: "z"), Date().timeIntervalSince1970)
                let (low, high) = ("  low: { keys: ..n }\n", "  high: { keys: n.., from: low")
                try cluster.apply(shards: low + high + " }")
                try cluster.apply(shards: low + "  high: { keys: n..t, from: low }\n  last: { keys: t.., from: high }")
                try cluster.pipeline("SET o 1")
                for state in ["", ", removed: true"] {
                    try cluster.apply(
                        shards: low + "  high: { keys: n..t, from: low, into: last\(state) }\n  last: { keys: n.., from: high }")
                }
                let notes = try cluster.undo(mistake + " --yes", from: "dc1", endsWith: 65).notes
                cluster.expect(notes.contains { $0.contains("have a gap") }, "\(notes)")
                let printed = try cluster.undo("--since \(since)", from: "dc1", endsWith: 69)
                cluster.expect(printed.notes.contains { $0.contains("was merged into last") }, "\(printed)")
            }
        }

        @Test(.timeLimit(.minutes(3))) func undoSkipsKeyThatChangesAfterPlanning() async throws {
            try await withFollowedNode { cluster, _ in
                cluster.insist("EVAL", "for i = 10000, 29999 do redis.call('SET', 'a' .. i, i) end", "1", "a1")
                let since = cluster.reachedInstant()
                cluster.insist("FLUSHALL")
                let words = ["undo", "--from", cluster.followed, "--since", since, "--yes", "--endpoint", "\(cluster.nodes[0].client)"]
                let undo = try ChildProcess([DecreeExecutable.path] + words, standardError: cluster.directory + "/undo.log")
                defer { undo.killAndWait() }
                cluster.expect(
                    Deadline(60).wait(pollMilliseconds: 1) { cluster.insist("EXISTS", "a10000") == .integer(1) }, "it writes nothing")
                undo.pause()
                try cluster.pipeline("SET a29999 later;SET a29998 later;DEL a29998")
                undo.signal(SIGCONT)
                cluster.expect(undo.wait(seconds: 120) == .exited(65), "see undo.log")
                cluster.expectValues(["a29997": "29997", "a29998": nil, "a29999": "later"])
            }
        }

        @Test(.timeLimit(.minutes(3))) func largeKeyThatMovesDuringUndoIsRestoredByRerun() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: "  low: { keys: '*' }")) { cluster in
                try cluster.startServing()
                // Each element fills one transaction of the undo.
                let (partCount, element) = (40, String(repeating: "x", count: 270_000))
                for _ in 0..<partCount { cluster.insist("RPUSH", "z", element) }
                let follower = try cluster.startFollower()
                defer { follower.killAndWait() }
                let since = cluster.reachedInstant()
                cluster.insist("DEL", "z")
                cluster.reachedInstant()
                let options = "--since \(since) --command DEL --exact-key z --yes"
                let words = "undo \(options) --endpoint \(cluster.nodes[0].client) --from".split(separator: " ").map(String.init)
                let undo = try ChildProcess(
                    [DecreeExecutable.path] + words + [cluster.followed], standardError: cluster.directory + "/undo.log")
                defer { undo.killAndWait() }
                let hasDraft = Deadline(60).wait(pollMilliseconds: 1) { !cluster.insist("KEYS", "*decree-restore*").items.isEmpty }
                undo.pause()
                try #require(hasDraft)
                try cluster.apply(shards: "  low: { keys: ..n }\n  high: { keys: n.., from: low }")
                undo.signal(SIGCONT)
                cluster.expect(undo.wait(seconds: 120) == .exited(65), "see undo.log")
                try cluster.script("cat undo.log", says: "run it again once the source has caught up")
                cluster.expect(cluster.insist("KEYS", "*decree-restore*").items.isEmpty, "the draft is left")

                cluster.reachedInstant()
                try cluster.undo(options)
                cluster.expect(cluster.insist("LLEN", "z") == .integer(Int64(partCount)), "the list is not back")
            }
        }

        @Test(.timeLimit(.minutes(3))) func undoFromLaggingSourceStillDetectsLaterWrites() async throws {
            try await withFollowedNode { cluster, follower in
                try cluster.pipeline("SET a 1;SET b 1;SET c 1;DEL a;DEL b;DEL c")
                let names = try ["a", "b", "c"].map(cluster.lastCommand)
                cluster.reachedInstant()
                follower.killAndWait()
                try cluster.pipeline("SET b 2;DEL b")
                cluster.expect(
                    try cluster.undo("\(names[0]) \(names[1]) --yes", endsWith: 65).keys(to: "conflict") == ["b"], "other conflicts")
                cluster.expectValues(["a": "1", "b": nil])
                try cluster.script("decree backup --endpoint \(cluster.nodes[0].client) --out saved", says: "")
                cluster.kill(cluster.nodes)
                try cluster.script("rm -r dc1; decree restore --from saved --node dc1 --data dc1", says: "")
                try cluster.startServing()
                let printed = try cluster.undo(names[2] + " --yes", endsWith: 65)
                cluster.expect(printed.notes.contains { $0.contains("are not known") }, "\(printed.notes)")
                cluster.expectValues(["c": nil])
                try cluster.undo(names[2] + " --yes --overwrite")
                cluster.expectValues(["c": "1"])
                // The restored node's log starts from a table state that the node does not keep.
                cluster.insist("SET", "a", "3")
                let unknown = try cluster.undo(try cluster.lastCommand(of: "a") + " --yes --overwrite", from: "dc1", endsWith: 69)
                cluster.expect(unknown.keys(to: "unknown") == ["a"], "\(unknown)")
                cluster.expectValues(["a": "3"])
            }
        }

        @Test(.timeLimit(.minutes(3))) func undoByTimeRangeMatchesKeysLiterallyAndReportsLogGaps() async throws {
            try await withFollowedNode { cluster, _ in
                let client = try RESPClient(cluster.nodes[0].client, seconds: 60)
                let odd: [UInt8] = [0x61, 0xFF, 0x2A]
                let many = (0..<1000).map { "many\($0)" }
                _ = try client.ask(bytes: [Array("SET".utf8), odd, [0x31]])
                try cluster.pipeline("MSET cart[1] 1 cart1 1 many999 1")
                let since = cluster.reachedInstant()
                _ = try client.ask(bytes: [Array("DEL".utf8), odd])
                try cluster.pipeline("DEL cart[1];DEL cart1;UNLINK \(many.joined(separator: " "))")
                cluster.reachedInstant()
                let places = "--from followed --endpoint \(cluster.nodes[0].client)"
                for command in ["undo --since", "restore --until"] {
                    try cluster.script(
                        "decree \(command) \(since) \(places) --keys 'cart[1]' --yes", endsWith: 64, says: "write --exact-key")
                }
                try cluster.script("decree undo --since \(since) \(places) --command HDEL", endsWith: 78, says: "4 DEL")
                try cluster.script("decree undo --since \(since) \(places) --node dc9", endsWith: 64, says: "no node dc9")
                try cluster.script(
                    "decree undo --since \(since) \(places) --exact-key 'a\\xff*' --exact-key 'cart[1]' --node dc1 --yes",
                    says: "back 2 keys")
                cluster.expectValues(["cart[1]": "1", "cart1": nil])
                cluster.expect(try client.ask(bytes: [Array("GET".utf8), odd]).text == "1", "the binary key is not back")
                try cluster.script("decree history many999 --from followed --since \(since) | head -1", says: "  DEL many0 ")
                try cluster.script(
                    "decree sql followed --since \(since) \"SELECT group_concat(command_name) FROM writes WHERE key = 'many999'\"",
                    says: "\nDEL\n")
                try cluster.script(
                    "decree undo --since '1h ago' \(places) --command unlink --keys 'many*'", endsWith: 69, says: "lacks the commands up to"
                )
                try cluster.script("decree restore --until \(since) \(places) --exact-key cart1 --yes", says: "put back 1 key")
            }
        }

        @Test(.timeLimit(.minutes(5))) func undoWorksAcrossTwoBackupGenerations() async throws {
            try await withFollowedNode { cluster, _ in
                try cluster.pipeline("SET a 1;SET b 1;DEL a b")
                let mistake = try cluster.lastCommand(of: "a")
                for _ in 0..<70 { cluster.insist("SET", "filler", String(repeating: "x", count: 1 << 20)) }
                cluster.expect(Deadline(60).wait { cluster.generations.count == 2 }, "no generation begins")
                cluster.reachedInstant()
                try cluster.pipeline("SET b 2;DEL b")
                cluster.expect(try cluster.undo(mistake + " --yes", endsWith: 65).keys(to: "create") == ["a"], "other keys")
                let recent = try cluster.history(of: "a", in: "followed", "--since \(Int(Date().timeIntervalSince1970) + 2)")
                cluster.expect(recent.changes.isEmpty && recent.notes.contains { $0.contains("an earlier --since") }, "\(recent.notes)")
            }
        }

        @Test(.timeLimit(.minutes(4))) func backupGenerationIsNotDeletedWhileBeingRead() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: twoShards)) { cluster in
                try cluster.startServing()
                let follower = try cluster.startFollower("--keep", "2s")
                defer { follower.killAndWait() }
                let first = try #require(cluster.generations.first)
                let reader = open(first, O_RDONLY | O_CLOEXEC)
                try #require(flock(reader, LOCK_SH) == 0)
                cluster.expect(Deadline(120).wait { cluster.generations.count > 8 }, "too few generations")
                cluster.expect(cluster.generations.first == first, "the generation is gone")
                close(reader)
                cluster.expect(Deadline(60).wait { cluster.generations.first != first }, "the generation stays")
            }
        }

        @Test(.timeLimit(.minutes(3))) func backupContainsNoDeletedValues() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: twoShards)) { cluster in
                try cluster.startServing()
                let fill =
                    "for i = 1, 5000 do redis.call('SET', 'a' .. i, (i % 10 == 0 and 'secret' or 'kept') .. i) redis.call('SADD', 'all', 'secret' .. i) end"
                cluster.insist("EVAL", fill, "1", "a1")
                try cluster.script(
                    "decree backup --endpoint \(cluster.nodes[0].client) --out file:first; grep -q secret file:first/low.sqlite", says: "")
                cluster.insist(["DEL", "all"] + (1..<500).map { "a\($0)0" })
                cluster.insist("GETDEL", "a5000")
                try cluster.script("decree backup --endpoint \(cluster.nodes[0].client) --out saved; decree verify saved", says: ": sound")
                try cluster.script("grep -r secret saved", endsWith: 1, says: "")
                try cluster.script(
                    "sqlite3 saved/low.sqlite \"SELECT count(*) || ' ' || (SELECT * FROM pragma_freelist_count) FROM strings WHERE key GLOB 'a[0-9]*'\"",
                    says: "4500 0")
                try cluster.startFollower().killAndWait()
                try cluster.script("grep -r 'secret4[0-9]' followed", endsWith: 1, says: "")
            }
        }

        @Test(.timeLimit(.minutes(4))) func continuousBackupRereadsPasswordAndExitsIfItIsWrong() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: twoShards)) { cluster in
                try cluster.startServing()
                let (file, operatorClient) = (cluster.directory + "/password", try RESPClient(cluster.nodes[0].client, seconds: 60))
                func change(to password: String) throws {
                    _ = try operatorClient.ask(["ACL", "SETUSER", "default", "resetpass", ">" + password])
                }
                try change(to: "first")
                try "first".write(toFile: file, atomically: true, encoding: .utf8)
                let words = [
                    DecreeExecutable.path, "backup", "--follow", "--endpoint", "\(cluster.nodes[0].client)", "--out", cluster.followed,
                ]
                let follower = try ChildProcess(["env", "DECREE_PASSWORD_FILE=" + file] + words, standardError: cluster.followed + ".log")
                defer { follower.killAndWait() }
                cluster.awaitFollower()
                _ = try operatorClient.ask(["AUTH", "first"])
                try change(to: "second")
                try "second".write(toFile: file, atomically: true, encoding: .utf8)
                cluster.awaitFollower()
                try change(to: "third")
                cluster.expect(follower.wait(seconds: 120) == .exited(78), "it does not end")
            }
        }
    }
}
