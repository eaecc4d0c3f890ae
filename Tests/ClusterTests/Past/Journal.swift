import DecreeProcesses
import DecreeRESP
import DecreeRandomness
import Foundation
import Synchronization

/// Clients that write continuously and record the outcomes. Each transaction writes its own keys, so the keys show which ones committed.
final class Journal: Sendable {
    /// A transaction that sets a string, a hash and a mark, often in different shards, and deletes its client's last acknowledged mark.
    private struct Write {
        let value: String
        let string: String
        let hash: String
        let mark: String
        let formerMark: String
        let sentAt = Date()
        var outcome = Outcome.unknown
    }

    private enum Outcome: Equatable {
        case unknown, refused
        case acknowledged(at: Date)
    }

    /// The times that bound which writes a rescue must, and must not, recover.
    struct Promise {
        var hasAllBefore = Date.distantFuture
        var hasNoneAfter = Date.distantFuture
    }

    /// A user without a password accepts this one too.
    static let password = "secret"

    private let writes = Mutex<[Write]>([])
    private let addresses = Mutex<[SocketAddress]>([])
    private let clients = Mutex<[Worker]>([])
    private let isStopped = Atomic(false)

    /// Sets the nodes that clients use. No client connects to any other after this returns.
    func use(_ nodes: [SocketAddress]) { addresses.withLock { $0 = nodes } }

    func start(seed: UInt64) {
        isStopped.store(false, ordering: .relaxed)
        clients.withLock { $0 = (0..<3).map { number in Worker("writes") { self.write(SplitMix64(seed: seed &+ number)) } } }
    }

    func stop() {
        isStopped.store(true, ordering: .relaxed)
        for client in clients.withLock({ exchange(&$0, with: []) }) { client.join() }
    }

    var acknowledgedCount: Int { writes.withLock { $0.count { $0.outcome != .unknown && $0.outcome != .refused } } }

    func awaitWrites() throws {
        let goal = acknowledgedCount + 15
        guard Deadline(60).wait(until: { acknowledgedCount >= goal }) else { throw HarnessFailure(description: "no write is acknowledged") }
    }

    private func write(_ random: SplitMix64) {
        var random = random
        var last = (prefix: Layout.prefixes[0], mark: "a:none")
        while !isStopped.load(ordering: .relaxed) {
            // At full speed the clients would starve the tools of CPU time.
            pause(milliseconds: 60)
            var connection: RESPClient?
            addresses.withLock { connection = $0.randomElement(using: &random).flatMap { try? RESPClient($0, seconds: 10) } }
            guard let connection else { continue }
            let isLocal = Bool.random(using: &random)
            let prefixes = (0..<3).map { _ in isLocal ? last.prefix : Layout.prefixes[random.number(below: Layout.prefixes.count)] }
            let (index, write) = writes.withLock { all in
                let number = all.count
                all.append(
                    Write(
                        value: "value \(number)", string: "\(prefixes[0]):string:\(number)", hash: "\(prefixes[1]):hash:\(number)",
                        mark: "\(prefixes[2]):mark:\(number)", formerMark: last.mark))
                return (number, all[number])
            }
            let commands = [
                ["AUTH", "default", Self.password], ["MULTI"], ["APPEND", write.string, write.value],
                ["HSET", write.hash, "field", write.value],
                ["SET", write.mark, write.value, "EX", "86400"], ["DEL", write.formerMark], ["EXEC"],
            ]
            guard let reply = try? connection.lastReplies([commands]).first else { continue }
            if reply.isRefusal { writes.withLock { $0[index].outcome = .refused } }
            guard reply.items.count == 4 else { continue }
            writes.withLock { $0[index].outcome = .acknowledged(at: Date()) }
            last = (prefixes[2], write.mark)
        }
    }

    /// Compares a server's keys with the writes, while the clients are stopped. Afterwards only the writes found count as acknowledged.
    func compare(with address: SocketAddress, _ promise: Promise = Promise()) throws {
        var found: [String: String]?
        _ = Deadline(60).wait {
            found = try? Self.contents(of: address)
            return found != nil
        }
        let contents = try found ?? Self.contents(of: address)
        var problems: [String] = []
        var expected: [String: String] = [:]
        writes.withLock { all in
            for (index, write) in all.enumerated() {
                let isThere = contents[write.string] != nil
                if case .acknowledged(let time) = write.outcome, time < promise.hasAllBefore, !isThere {
                    problems.append("the acknowledged \(write.string) is missing")
                }
                if isThere, write.outcome == .refused || write.sentAt > promise.hasNoneAfter { problems.append("\(write.string) is there") }
                all[index].outcome = isThere ? .acknowledged(at: .distantPast) : .refused
                guard isThere else { continue }
                for key in [write.string, write.hash, write.mark] { expected[key] = write.value }
                expected[write.formerMark] = nil
            }
        }
        for key in Set(expected.keys).union(contents.keys).sorted() where expected[key] != contents[key] {
            problems.append("\(key) has \(contents[key] ?? "nothing") instead of \(expected[key] ?? "nothing")")
        }
        guard problems.isEmpty else { throw HarnessFailure(description: "\(problems.count) differences: \(problems.prefix(8))") }
    }

    private static func contents(of address: SocketAddress) throws -> [String: String] {
        let connection = try RESPClient(address, seconds: 30)
        _ = try connection.ask(["AUTH", "default", password])
        let listed = try connection.ask(["KEYS", "*:*:*"])
        let keys = listed.items.compactMap(\.text)
        let values = try connection.lastReplies(keys.map { [$0.contains(":hash:") ? ["HGET", $0, "field"] : ["GET", $0]] })
        if let error = ([listed] + values).first(where: { $0.errorCode != nil }) { throw HarnessFailure(description: error.shown) }
        return Dictionary(zip(keys, values.map { $0.text ?? "no value" })) { _, _ in "two rows" }
    }
}
