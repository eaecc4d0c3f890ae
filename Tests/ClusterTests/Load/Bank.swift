import DecreeFuzzing
import DecreeRESP
import DecreeRESPWriter
import DecreeRandomness
import Synchronization

/// Clients move amounts between accounts of three shards. Each also counts its transfers in two shards.
final class Bank: Sendable {
    static let shards = """
          shard1: { keys: "a*", leader: dc1 }
          shard2: { keys: "b*", leader: dc2, witnesses: [dc3] }
          shard3: { keys: "c*", nodes: [dc3] }
        """
    static let accounts = ["a", "b", "c"].flatMap { shard in (0..<8).map { "\(shard):account:\($0)" } }
    static let clientCount = 6
    static let keys = accounts + ["a", "c"].flatMap { shard in (0..<clientCount).map { "\(shard):count:\($0)" } }

    let acknowledged = Mutex([Int](repeating: 0, count: clientCount))
    let isOver = Atomic(false)

    func transfer(as number: Int, at address: SocketAddress) {
        var random = SplitMix64(seed: TestSeeds.first &+ UInt64(number))
        while !isOver.load(ordering: .relaxed) {
            let (pair, amount) = (Self.accounts.shuffled(using: &random), "\(Int.random(in: 1...99, using: &random))")
            let counts = [["INCR", "a:count:\(number)"], ["INCR", "c:count:\(number)"]]
            let lines = [["MULTI"], ["DECRBY", pair[0], amount], ["INCRBY", pair[1], amount]] + counts + [["EXEC"]]
            do {
                let client = try RESPClient(address, seconds: 20)
                try client.send(lines)
                if try lines.map({ _ in try client.reply() }).last?.items.count == 4 { acknowledged.withLock { $0[number] += 1 } }
            } catch { pause(milliseconds: 10) }
        }
    }

    /// Describes what is wrong with `values`. Nil if all transfers in them are atomic, and each client has at least its count in `least`.
    static func problem(with values: [String: Int], least: [Int]) -> String? {
        let sum = accounts.reduce(0) { $0 + values[$1, default: 0] }
        guard sum == 0 else { return "the accounts have the sum \(sum)" }
        let counts = ["a", "c"].map { shard in least.indices.map { values["\(shard):count:\($0)", default: 0] } }
        guard counts[0] == counts[1] else { return "the shards have other transfers: \(counts)" }
        return zip(counts[0], least).allSatisfy(>=) ? nil : "\(counts[0]) transfers are there, and \(least) were acknowledged"
    }
}
