import ArgumentParser
import DecreeBench
import Synchronization
import Testing

@Suite("Workloads, their replies, and waits for replicas")
struct WorkloadTests {
    @Test("Workloads keep the order in which they are named, each once")
    func workloadsKeepGivenOrderWithoutDuplicates() throws {
        let names: [String] = try Workload.named(["hgetall", "all"]).map(\.name)
        #expect(names.prefix(3) == ["hgetall", "set", "set-pipelined"])
        #expect(names.count == 16)
    }

    @Test(
        "Bad options are refused before a server starts",
        arguments: [
            "--workloads hget", "--port 65530", "--workloads all --mixes get", "--workloads hgetall --keys 0",
            "--workloads get --clients 1 0",
        ])
    func invalidOptionsAreRefusedBeforeServerStarts(options: String) throws {
        let comparison = try Comparison.parse(["--systems", "decree"] + options.split(separator: " ").map(String.init))
        let testbed = Testbed(program: "/bin/false", directory: "/dev/null", say: { _ in })
        #expect { try comparison.run(on: testbed) } throws: { ($0 as? BenchFailure)?.isUsageError == true }
    }

    @Test("A fill with MSET writes each key once, and repeats a write that fails")
    func preloadByMSETWritesEachKeyOnceAndRetriesFailures() throws {
        let count = Counter()
        let requests: [String] = try run(keys: 3, answer: { _ in count.next() == 1 ? "-BUSY" : "+OK" }, { $0.keysPerWrite = 2 }).requests
        #expect(
            requests.map { $0.split(separator: " ").filter { $0.count != 3 }.joined(separator: " ") } == [
                "MSET a0 a1", "MSET a0 a1", "MSET a2",
            ])
    }

    @Test("A command gets its keys and numbers")
    func commandTemplateSubstitutesKeysAndNumbers() throws {
        let command = CommandTemplate(["X", .key(":own"), .sharedKey(":all"), .number(plus: 9)], reply: .done)
        let requests: [String] = try run(keys: 2, answer: { _ in "+OK" }, { $0.command = command }).requests
        #expect(requests == ["X a0:own a0:all 9", "X a1:own a0:all 10"])
    }

    @Test(
        "Only the right reply is a success",
        arguments: [
            ("set", "+OK", ":1"), ("get", "$3\r\nabc", "$-1"), ("get", "$3\r\nabc", "$2\r\nab"), ("script-limiter", ":1", ":0"),
            ("script-queue", ":7", "$-1"), ("script-read", "$3\r\nabc", "+OK"), ("hgetall", strings(20), strings(0)),
            ("zrange-by-score", strings(1), strings(10)),
        ])
    func onlyExpectedReplyCountsAsSuccess(name: String, right: String, wrong: String) throws {
        let command: CommandTemplate? = try Workload.named([name])[0].command
        // A fill of one key either retries after a wrong reply, or gives up.
        func errors(firstReply: String) -> String {
            let count = Counter()
            do {
                let result: LoadResult = try run(keys: 1, answer: { _ in count.next() == 1 ? firstReply : right }) { settings in
                    (settings.command, settings.mix, settings.checksReplies) = (command, name == "get" ? .get : .set, true)
                }.result
                #expect(result.count == 1)
                return result.errors.keys.joined()
            } catch {
                return "\(error)"
            }
        }
        #expect(errors(firstReply: right) == "")
        #expect(errors(firstReply: wrong).hasSuffix("WRONGREPLY"))
    }

    @Test("A fill ends if the server does not have its command")
    func fillFailsIfServerLacksItsCommand() throws {
        let preloadCommand: CommandTemplate? = try Workload.named(["hgetall"])[0].dataset.preloadCommand
        #expect { try run(keys: 5, answer: { _ in "-ERR unknown command" }, { $0.command = preloadCommand }) } throws: {
            "\($0)".hasSuffix("refuses the fill: ERR")
        }
    }

    @Test("A wait follows each write, or each batch of writes", arguments: [(false, "SWSWSWSWSW"), (true, "SSWSSWSW")])
    func waitCommandIsSentAfterEachWriteOrBatch(isBatched: Bool, initials: String) throws {
        let (result, requests) = try run(keys: 5, answer: { $0 == "WAIT 1 0" ? ":1" : "+OK" }) { settings in
            (settings.waitFor, settings.pipeline, settings.isBatched) = (1, 2, isBatched)
        }
        #expect(String(requests.compactMap(\.first)) == initials)
        #expect(result.count == 5 && result.errors.isEmpty)
    }

    @Test("A wait for syncs begins after a plain wait, whose reply decides nothing")
    func syncWorkloadSendsWAITThenWAITAOFAndIgnoresFirstReply() throws {
        let answers: [String: String] = ["WAIT 1 0": ":0", "WAITAOF 1 1 0": "*2\r\n:1\r\n:1"]
        let (result, requests) = try run(keys: 2, answer: { answers[$0] ?? "+OK" }) { settings in
            settings.waitFor = 1
            settings.waitsForSync = true
        }
        #expect(requests.map { $0.prefix { $0 != " " } } == ["SET", "WAIT", "WAITAOF", "SET", "WAIT", "WAITAOF"])
        #expect(result.count == 2 && result.errors.isEmpty)
    }

    @Test("Reads wait for no replica")
    func readWorkloadSendsNoWaitCommand() throws {
        let (_, requests) = try run(keys: 3, answer: { _ in "$-1" }) { settings in
            (settings.mix, settings.waitFor, settings.pipeline, settings.isBatched) = (.get, 1, 2, true)
        }
        #expect(requests == ["GET a0", "GET a1", "GET a2"])
    }

    @Test(
        "If a wait fails, no write of its batch counts",
        arguments: [
            (false, ":0", "TOOFEWREPLICAS"), (true, "*2\r\n:1\r\n:0", "TOOFEWREPLICAS"), (true, "*2\r\n:0\r\n:2", "TOOFEWREPLICAS"),
            (true, ":1", "WRONGREPLY"), (true, "-ERR unknown command", "ERR"),
        ])
    func failedWaitFailsAllWritesOfItsBatch(isSynced: Bool, reply: String, code: String) throws {
        let waits = Counter()
        let (wait, success): (String, String) = isSynced ? ("WAITAOF 1 1 0", "*2\r\n:1\r\n:1") : ("WAIT 1 0", ":2")
        let (result, _) = try run(keys: 3, answer: { $0 != wait ? "+OK" : waits.next() == 1 ? reply : success }) { settings in
            (settings.waitFor, settings.waitsForSync, settings.pipeline, settings.isBatched) = (1, isSynced, 3, true)
        }
        #expect(result.errors == [code: 3])
        #expect(result.count == 3)
    }

    private static func strings(_ count: Int) -> String { "*\(count)" + String(repeating: "\r\n$1\r\nx", count: count) }

    /// One client visits each key once, so the requests do not depend on the machine's speed.
    private func run(
        keys: Int, answer: @escaping @Sendable (String) -> String, _ change: (inout LoadSettings) -> Void
    ) throws -> (result: LoadResult, requests: [String]) {
        let requests = Mutex<[String]>([])
        let server = try ServerThread { bytes in
            // After the number of words, lengths and words alternate.
            let lines: [Substring] = String(decoding: bytes, as: UTF8.self).split(separator: "\r\n")
            let request: String = stride(from: 2, to: lines.count, by: 2).map { lines[$0] }.joined(separator: " ")
            requests.withLock { $0.append(request) }
            return Array((answer(request) + "\r\n").utf8)
        }
        defer { server.stop() }
        var settings = LoadSettings(endpoints: [Endpoint(port: server.port)], keys: try KeySpace(count: keys, size: 2))
        settings = settings.preloadSettings(valueSize: 3)
        (settings.clients, settings.pipeline, settings.seconds) = (1, 1, 60)
        change(&settings)
        let result: LoadResult = try settings.run().result
        return (result, requests.withLock { $0 })
    }
}
