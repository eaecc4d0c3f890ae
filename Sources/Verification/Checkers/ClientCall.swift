import DecreeRESP
package import DecreeCommands
package import DecreeLinearizability
package import DecreePaxos
package import DecreeReplica
import DecreeRows
package import DecreeShardState

/// A client's request and the answer to it.
package struct ClientCall: Sendable {
    package let number: Int
    package let node: NodeID
    /// Which of the node's boots received the request.
    package let boot: UInt64
    package let key: String
    package let input: KeyCommand
    package let isLocal: Bool
    package let invokedAt: Instant
    package var reply: ServiceReply?
    package var answeredAt: Instant?
    /// A read that may have relied on a lease while clocks were outside the bound that leases need.
    package var mayBeStale = false
    /// Whether the call is part of a cross-shard command. Its value may have been read at any time before the answer, which waits for all
    /// parts.
    package var isPart = false
    /// Whether this is a local read at a witness or a non-member. The leader answers it, and the reply may take longer to arrive than the
    /// staleness bound.
    package var isForwarded = false
    /// The minimum time to live of the written value.
    package var lifetime: TimeSpan?

    package init(number: Int, node: NodeID, boot: UInt64, key: String, input: KeyCommand, isLocal: Bool, invokedAt: Instant) {
        self.number = number
        self.node = node
        self.boot = boot
        self.key = key
        self.input = input
        self.isLocal = isLocal
        self.invokedAt = invokedAt
    }

    package var isRead: Bool { input == .get }

    package var isAcknowledged: Bool { if case .outcome? = reply { true } else { false } }

    /// The reply as a result of the key model. Nil if there is no outcome, or one that the command can't have.
    package var result: KeyResult? {
        guard case .outcome(let outcome)? = reply else { return nil }
        return input.result(outcome)
    }
}

extension KeyCommand {
    package func command(key: String) -> Command {
        let key = [UInt8](key.utf8)
        func set(_ value: String, _ condition: SetString.Condition) -> Command {
            .mutation(.write(SetString(key: key, value: [UInt8](value.utf8), condition: condition)))
        }
        switch self {
        case .get: return .query(.get(key: key))
        case .set(let value): return set(value, .always)
        case .setIfAbsent(let value): return set(value, .ifAbsent)
        case .setIfEqual(let expected, let value): return set(value, .ifEqual([UInt8](expected.utf8)))
        case .increment(let amount): return .mutation(.write(Increment(key: key, by: amount)))
        case .append(let value): return .mutation(.write(Append(key: key, value: [UInt8](value.utf8))))
        case .delete: return .mutation(.write(DeleteKeys(keys: [key])))
        case .deleteIfEqual(let expected): return .mutation(.write(DeleteIfEqual(key: key, expected: [UInt8](expected.utf8))))
        }
    }

    /// Treats two keys as one register: only one `MSET` ever writes them, and only one `MGET` reads them.
    package func pairCommand(key: String) -> Command? {
        let keys = [[UInt8]((key + ".1").utf8), [UInt8]((key + ".2").utf8)]
        switch self {
        case .get: return .query(.read(GetStrings(keys: keys)))
        case .set(let value): return .mutation(.write(SetStrings(pairs: keys.map { SetStrings.Pair(key: $0, value: [UInt8](value.utf8)) })))
        case .setIfAbsent, .setIfEqual, .increment, .append, .delete, .deleteIfEqual: return nil
        }
    }

    /// Converts an outcome to a result of the key model. Nil if the command can't have this outcome.
    package func result(_ outcome: Outcome) -> KeyResult? {
        switch (self, outcome) {
        case (.get, .value(let bytes)): .value(bytes.map { String(decoding: $0, as: UTF8.self) })
        case (.get, .values(let both)) where both.count == 2 && both[0] == both[1]:
            .value(both[0].map { String(decoding: $0, as: UTF8.self) })
        case (.set, .set(true, nil)), (.set, .done): .done
        case (.setIfAbsent, .set(let isApplied, nil)), (.setIfEqual, .set(let isApplied, nil)): .applied(isApplied)
        case (.increment, .integer(let number)), (.append, .integer(let number)): .integer(number)
        case (.delete, .integer(let count)), (.deleteIfEqual, .integer(let count)): .applied(count > 0)
        default: nil
        }
    }

    /// A value that is unique to this write; nil for commands without one.
    package var tag: String? {
        switch self {
        case .set(let value), .setIfAbsent(let value), .setIfEqual(_, let value), .append(let value): value
        case .get, .increment, .delete, .deleteIfEqual: nil
        }
    }
}

extension Mutation {
    private var writes: [any WriteOperation] {
        if case .transaction(let transaction) = self {
            transaction.writes
        } else {
            Command.mutation(self).write.map { [$0.operation] } ?? []
        }
    }

    var incrementedKeys: [Key] { writes.filter(\.increments).map(\.firstKey) }

    /// The value that it writes, which no other command writes.
    package var tag: String? { writes.lazy.compactMap(\.tag).first }
}

extension WriteOperation {
    package var increments: Bool { self is Increment || self is HashIncrement || self is SortedSetAdd }

    fileprivate var tag: String? {
        let strings = keysAndStrings().strings
        let hasTag = self is SetString || self is Append || self is HashSet || code.isCollection && name == "list push"
        return (self is SetStrings ? strings.first : hasTag ? strings.last : nil).map { String(decoding: $0, as: UTF8.self) }
    }
}
