import Decree
import Foundation
import Logging
import ServiceLifecycle
import Testing

/// A cluster of one node within this process.
@Suite(.serialized) struct EmbeddingTests {
    private static let silent = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    private let directory = FileManager.default.temporaryDirectory.appendingPathComponent("decree-embedded-\(UUID().uuidString)").path

    private func withNode(_ body: (DecreeNode) async throws -> Void) async throws {
        let node = try await open()
        do {
            try await body(node)
        } catch {
            await node.stop()
            throw error
        }
        await node.stop()
        try FileManager.default.removeItem(atPath: directory)
    }

    /// Starts a node on ports between the cluster tests' range and the ephemeral range. Tries several, since they may be in use.
    private func open() async throws -> DecreeNode {
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        var attempts = 0
        while true {
            attempts += 1
            let port = Int.random(in: 30_000..<32_000)
            let text = """
                cluster: embedded
                nodes: { here: { datacenter: D, peer: 127.0.0.1:\(port), client: 127.0.0.1:\(port + 1) } }
                shards: { low: { keys: "..n" }, high: { keys: "n.." } }
                limits: { key-bytes: 100, value-bytes: 1000 }
                """
            try text.write(toFile: directory + "/cluster.yaml", atomically: true, encoding: .utf8)
            let result = await start()
            switch result {
            case .success(let node): return node
            case .failure(let error): if error.kind != .unavailable || attempts == 10 { throw error }
            }
        }
    }

    private func start() async -> Result<DecreeNode, DecreeError> {
        do throws(DecreeError) {
            let node = try await DecreeNode(
                clusterFile: directory + "/cluster.yaml", name: "here", directory: directory + "/data", eventLoops: 2, logger: Self.silent)
            return .success(node)
        } catch {
            return .failure(error)
        }
    }

    /// The lock file is closed only when the node's storage is freed, and most parts of a node hold a reference to that storage.
    @Test(.timeLimit(.minutes(1))) func stoppedNodeClosesAllItsFiles() async throws {
        try await withNode { try await $0.store.set("a", to: "1") }
        func isLockOpen() throws -> Bool {
            try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").contains {
                (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/fd/\($0)"))?.hasPrefix(directory) == true
            }
        }
        // The node's cancelled tasks release it shortly after the stop. If they never do, the time limit fails the test.
        while try isLockOpen() { try await Task.sleep(for: .milliseconds(10)) }
    }

    @Test(.timeLimit(.minutes(1))) func otherUsersCannotReadAnEmbeddedNodesData() async throws {
        try await withNode { _ in
            for name in ["", "low", "low/ledger.sqlite", "low/ledger.sqlite-wal"] {
                let mode = try FileManager.default.attributesOfItem(atPath: "\(directory)/data/\(name)")[.posixPermissions] as? Int
                #expect(try #require(mode) & 0o007 == 0, "\(name)")
            }
        }
    }

    @Test(.timeLimit(.minutes(1))) func embeddedNodeWithoutUsersRefusesNonLoopbackAddress() async throws {
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let text = "cluster: c\nnodes: { here: { datacenter: D, peer: 127.0.0.1:1, client: 192.0.2.1:2 } }\nshards: { all: { keys: '*' } }"
        try text.write(toFile: directory + "/cluster.yaml", atomically: true, encoding: .utf8)
        let result = await start()
        let error = #expect(throws: DecreeError.self) { try result.get() }
        #expect("\(String(describing: error))".contains("the cluster file has no users"))
    }

    @Test(.timeLimit(.minutes(1))) func valueIsReadableUntilDeletedOrExpired() async throws {
        try await withNode { node in
            let store = node.store
            #expect(try await store.get("a") == nil)
            try await store.set("a", to: [0, 255])
            #expect(try await store.get("a") == [0, 255])
            try await store.set("z", to: "text", expiresIn: .seconds(1000))
            #expect(try await store.getString("z") == "text")
            #expect(try await store.delete("a"))
            #expect(try await !store.delete("a"))
            try await store.set("z", to: "text", expiresIn: .zero)
            #expect(try await store.get("z") == nil)
        }
    }

    @Test(.timeLimit(.minutes(1))) func transactionsLoseNoUpdate() async throws {
        try await withNode { node in
            let store = node.store
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<10 {
                    group.addTask {
                        for _ in 0..<5 {
                            try await store.transaction { transaction in
                                let count = try await transaction.getString("count").flatMap { Int($0) } ?? 0
                                transaction.set("count", to: "\(count + 1)")
                            }
                        }
                    }
                }
                try await group.waitForAll()
            }
            #expect(try await store.getString("count") == "50")
        }
    }

    @Test(.timeLimit(.minutes(1))) func transactionSeesOwnWritesAndIsAtomic() async throws {
        struct Abandoned: Error {}
        try await withNode { node in
            try await node.store.set("a", to: "old")
            let seen = try await node.store.transaction { transaction in
                transaction.delete("a")
                transaction.set("b", to: "new")
                return (try await transaction.get("a"), try await transaction.getString("b"))
            }
            #expect(seen == (nil, "new"))
            #expect(try await node.store.get("a") == nil)
            await #expect(throws: Abandoned.self) {
                try await node.store.transaction { transaction in
                    transaction.set("b", to: "lost")
                    throw Abandoned()
                }
            }
            #expect(try await node.store.getString("b") == "new")
        }
    }

    @Test(.timeLimit(.minutes(1))) func transfersBetweenShardsKeepTheirSum() async throws {
        try await withNode { node in
            let store = node.store
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<4 {
                    group.addTask {
                        for _ in 0..<5 {
                            try await store.transaction { transaction in
                                for (key, amount) in [("a", -1), ("z", 1)] {
                                    let balance = try await transaction.getString(key).flatMap { Int($0) } ?? 0
                                    transaction.set(key, to: "\(balance + amount)")
                                }
                            }
                        }
                    }
                }
                try await group.waitForAll()
            }
            let balances = (try await store.getString("a"), try await store.getString("z"))
            #expect(balances == ("-20", "20"))
        }
    }

    @Test(.timeLimit(.minutes(1))) func composedAndDecomposedUnicodeKeysAreDistinct() async throws {
        try await withNode { node in
            let seen = try await node.store.transaction { transaction in
                transaction.set("\u{E9}", to: "composed")
                defer { transaction.set("e\u{301}", to: "decomposed") }
                return try await transaction.getString("e\u{301}")
            }
            let values = [seen, try await node.store.getString("\u{E9}"), try await node.store.getString("e\u{301}")]
            #expect(values == [nil, "composed", "decomposed"])
        }
    }

    @Test(.timeLimit(.minutes(1)), arguments: [("z", true), ("a", true), ("a", false)])
    func transactionRetriesAfterInconsistentReads(second: String, throwsError: Bool) async throws {
        struct Unequal: Error {}
        try await withNode { node in
            let areEqual = try await node.store.transaction { transaction in
                let first = try await transaction.get("a")
                if first == nil { try await node.store.send("MSET", "a", "1", "z", "1") }
                let areEqual = try await transaction.get(second) == first
                if !areEqual, throwsError { throw Unequal() }
                return areEqual
            }
            #expect(areEqual)
        }
    }

    @Test(.timeLimit(.minutes(1))) func sendRunsDataCommandsAndRefusesConnectionCommands() async throws {
        try await withNode { node async throws in
            let (store, key) = (node.store, [255, 0, 13, 10] as [UInt8])
            #expect(try await store.send([Array("RPUSH".utf8), key, key, []]) == .integer(2))
            #expect(try await store.send("KEYS", "*") == .array([.bytes(key)]))
            #expect(try await store.send([Array("BLPOP".utf8), key, [48]]) == .array([.bytes(key), .bytes(key)]))
            #expect(try await store.send("BLPOP", "none", "0.01") == .null)
            let script = "return {redis.call('INCR', 'a'), redis.call('INCRBY', 'z', 2)}"
            #expect(try await store.send("EVAL", script, "1", "a") == .array([.integer(1), .integer(2)]))
            for line in ["", "NOTHING", "GET", "MULTI", "SELECT 1", "SUBSCRIBE c", "LPOP a", "EVAL redis.call('INCR','a')error() 1 a"] {
                let words = line.split(separator: " ").map { Array($0.utf8) }
                let error = await #expect(throws: DecreeError.self) { try await store.send(words) }
                #expect(error?.kind == (line.hasPrefix("EVAL") ? .indeterminate : .refused), "\(line)")
            }
            let misleading = "redis.call('INCR', 'a') return redis.error_reply('ERR no: nothing was written')"
            let error = await #expect(throws: DecreeError.self) { try await store.send("EVAL", misleading, "1", "a") }
            #expect(error?.kind == .indeterminate)
        }
    }

    @Test(.timeLimit(.minutes(1))) func aCancelledTaskStopsWaitingAndSendsNothingMore() async throws {
        try await withNode { node in
            let store = node.store
            try await store.send("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM")
            let task = Task {
                _ = try? await store.send("XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "s", ">")
                try await store.set("a", to: "late")
            }
            while try await store.send("XINFO", "CONSUMERS", "s", "g") == .array([]) {}
            task.cancel()
            let error = await #expect(throws: DecreeError.self) { try await task.value }
            #expect(error?.kind == .unavailable)
            #expect(try await store.get("a") == nil)
        }
    }

    @Test(.timeLimit(.minutes(1))) func oversizedKeysAndValuesAreRefused() async throws {
        try await withNode { node in
            func kind(_ body: () async throws -> Void) async -> DecreeError.Kind? {
                do { try await body() } catch { return (error as? DecreeError)?.kind }
                return nil
            }
            let (longKey, longValue) = (String(repeating: "k", count: 101), String(repeating: "v", count: 1001))
            #expect(await kind { _ = try await node.store.get(longKey) } == .refused)
            #expect(await kind { try await node.store.set("a", to: longValue) } == .refused)
            #expect(await kind { try await node.store.transaction { $0.set("a", to: longValue) } } == .refused)
            let value = try await node.store.get("a")
            #expect(value == nil)
        }
    }

    @Test(.timeLimit(.minutes(1))) func nodeRunsInServiceGroupAndKeepsDataAcrossRestart() async throws {
        let node = try await open()
        let group = ServiceGroup(services: [node], logger: Self.silent)
        async let running: Void = group.run()
        try await node.store.set("a", to: "kept")
        await group.triggerGracefulShutdown()
        try await running
        await #expect(throws: DecreeError.self) { try await node.store.get("a") }
        try await withNode { again in
            let value = try await again.store.getString("a")
            #expect(value == "kept")
        }
    }

    @Test func aMissingClusterFileIsRefused() async throws {
        let error = await #expect(throws: DecreeError.self) {
            try await DecreeNode(clusterFile: "/nowhere.yaml", name: "here", directory: "/nowhere", logger: Self.silent)
        }
        #expect(error?.kind == .refused && error?.description.contains("/nowhere.yaml") == true)
    }

    @Test func docsExampleMatchesCompiledSource() throws {
        let tests = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        let source = try String(contentsOf: tests.appendingPathComponent("Example.swift"), encoding: .utf8)
        let page = try String(contentsOf: tests.appendingPathComponent("../../docs/embedding.md").standardizedFileURL, encoding: .utf8)
        let body = source.split(separator: "{\n", maxSplits: 1)[1].split(separator: "\n", omittingEmptySubsequences: false)
            .prefix { $0 != "}" }.map { $0.hasPrefix("    ") ? String($0.dropFirst(4)) : String($0) }
        #expect(page.contains(body.joined(separator: "\n")))
    }
}
