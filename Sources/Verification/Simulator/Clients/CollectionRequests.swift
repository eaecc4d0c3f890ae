import DecreeCheckers
import DecreeCommands
import DecreeLinearizability
import DecreeRESP
import DecreeRows
import DecreeShardState

/// Maps the commands of the key model to a value that is stored in a collection. Other elements are added, so that the collection has more
/// than one.
extension KeyCommand {

    private static let name: String = "the one"

    func command(key: [UInt8], _ kind: Collection.Kind) -> Command {
        switch (self, kind) {
        case (.get, .hash): return Command("HGET", key, Self.name)
        case (.get, .sortedSet): return Command("ZSCORE", key, Self.name)
        case (.get, _): return Command("LRANGE", key, "0", "-1")
        case (.set(let tag), _): return Command("HSET", key, tag, "", Self.name, tag)
        case (.increment(let amount), .hash): return Command("HINCRBY", key, Self.name, "\(amount)")
        case (.increment(let amount), _): return Command("ZINCRBY", key, "\(amount)", Self.name)
        case (.append(let tag), _):
            return .mutation(
                .transaction(Transaction(conditions: [], commands: [Command("RPUSH", key, tag), Command("LRANGE", key, "0", "-1")])))
        default: return self.command(key: String(decoding: key, as: UTF8.self))
        }
    }

    /// Converts the outcome to what the same command would answer for a string.
    func outcome(_ outcome: Outcome, of kind: Collection.Kind) -> Outcome {
        switch (self, outcome) {
        case (.get, .values(let values)) where kind == .list: .value(values.isEmpty ? nil : values.flatMap { $0 ?? [] })
        case (.get, .values(let values)): .value(values.first ?? nil)
        case (.set, .integer): .set(isApplied: true, previous: nil)
        case (.increment, .value(let text?)): Int64(String(decoding: text, as: UTF8.self)).map { .integer($0) } ?? outcome
        case (.append, .transaction(let outcomes?)) where outcomes.count == 2:
            if case .values(let values) = outcomes[1] { .integer(Int64(values.reduce(0) { $0 + ($1?.count ?? 0) })) } else { outcome }
        default: outcome
        }
    }
}

extension Command {
    /// The simulated clients send only requests that can be parsed.
    init(_ name: String, _ key: Key, _ arguments: String...) {
        do { try self.init(request: [Bytes(name.utf8), key] + arguments.map { Bytes($0.utf8) }) } catch { preconditionFailure(error.text) }
    }
}
