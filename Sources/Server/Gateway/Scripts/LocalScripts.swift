import DecreeRows
import DecreeShardState

/// Remembers which scripts have kept to the shard of their keys. Only those may have later commands of their pipeline sent behind them: a script
/// that needs another shard runs again, and would come after those.
struct LocalScripts {
    private static let countMax: Int = 4096

    /// By a script's hash or a function's name: whether it has never left its shard.
    private var verdicts: [Bytes: Bool] = [:]

    func include(_ procedure: Procedure) -> Bool { Self.names(in: procedure).allSatisfy { verdicts[$0] == true } }

    mutating func record(_ procedure: Procedure, isLocal: Bool) {
        if verdicts.count >= Self.countMax { forget() }
        for name in Self.names(in: procedure) where verdicts[name] != false { verdicts[name] = isLocal }
    }

    /// The shards have other boundaries.
    mutating func forget() { verdicts = [:] }

    private static func names(in procedure: Procedure) -> [Bytes] {
        procedure.requests.compactMap { words in
            let name: Bytes = words[0].prefix(5).map { $0 | 0x20 }
            return words.count > 1 && (name.starts(with: "eval".utf8) || name.starts(with: "fcall".utf8)) ? words[1] : nil
        }
    }
}
