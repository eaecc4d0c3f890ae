package import KeyValue
package import Linearizability
package import Paxos
package import Replica

/// A client's request and the answer to it.
package struct ClientCall: Sendable {
    package let number: Int
    package let node: NodeID
    /// The number of the process, among all that the node has run, that received the request.
    package let boot: UInt64
    package let key: String
    package let input: KeyCommand
    package let isLocal: Bool
    package let invokedAt: Instant
    package var reply: ServiceReply?
    package var answeredAt: Instant?
    /// A read that may have relied on a lease while clocks were outside the bound that leases need.
    package var mayBeStale = false
    /// Part of a command for keys of several shards. Its value was read at some moment before the answer, because the answer waits for all
    /// parts.
    package var isPart = false
    /// A local read at a witness, or at a node without a place in the group. The leader answers it, and the way back may take longer than the bound.
    package var isPassedOn = false
    /// How long the written value lives, at least.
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

    /// Nil if there is no outcome, or one that the command can't have.
    var result: KeyResult? {
        guard case .outcome(let outcome)? = reply else { return nil }
        return input.result(outcome)
    }
}

extension KeyCommand {
    package func command(key: String) -> Command {
        let key = [UInt8](key.utf8)
        func set(_ value: String, _ condition: Mutation.Condition) -> Command {
            .mutation(.set(key: key, value: [UInt8](value.utf8), condition: condition, returnsPrevious: false))
        }
        switch self {
        case .get: return .query(.get(key: key))
        case .set(let value): return set(value, .always)
        case .setIfAbsent(let value): return set(value, .ifAbsent)
        case .setIfEqual(let expected, let value): return set(value, .ifEqual([UInt8](expected.utf8)))
        case .increment(let amount): return .mutation(.increment(key: key, by: amount))
        case .append(let value): return .mutation(.append(key: key, value: [UInt8](value.utf8)))
        case .delete: return .mutation(.delete(keys: [key]))
        case .deleteIfEqual(let expected): return .mutation(.deleteIfEqual(key: key, expected: [UInt8](expected.utf8)))
        }
    }

    /// Treats two keys as one register: only one `MSET` ever writes them, and only one `MGET` reads them.
    package func pairCommand(key: String) -> Command? {
        let keys = [[UInt8]((key + ".1").utf8), [UInt8]((key + ".2").utf8)]
        switch self {
        case .get: return .query(.getMany(keys: keys))
        case .set(let value): return .mutation(.setMany(pairs: keys.map { Mutation.Pair(key: $0, value: [UInt8](value.utf8)) }))
        case .setIfAbsent, .setIfEqual, .increment, .append, .delete, .deleteIfEqual: return nil
        }
    }

    /// Nil if the command can't have this outcome.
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
    var tag: String? {
        switch self {
        case .set(let value), .setIfAbsent(let value), .setIfEqual(_, let value), .append(let value): value
        case .get, .increment, .delete, .deleteIfEqual: nil
        }
    }
}

extension Mutation {
    var incrementedKeys: [[UInt8]] {
        switch self {
        case .collection(let command) where command.operation == .hashIncrement || command.operation == .sortedAdd: command.keys
        case .increment(let key, _): [key]
        case .transaction(let transaction):
            transaction.commands.flatMap { command -> [[UInt8]] in
                if case .mutation(let mutation) = command { mutation.incrementedKeys } else { [] }
            }
        default: []
        }
    }

    var tag: String? {
        switch self {
        case .collection(let command) where command.operation == .hashSet || command.operation == .listPush:
            command.items.last.map { String(decoding: $0, as: UTF8.self) }
        case .set(_, let value, _, _), .append(_, let value, _), .setForTime(_, let value, _, _, _): String(decoding: value, as: UTF8.self)
        case .transaction(let transaction):
            transaction.commands.lazy.compactMap { if case .mutation(let mutation) = $0 { mutation.tag } else { nil } }.first
        case .setMany(let pairs): pairs.first.map { String(decoding: $0.value, as: UTF8.self) }
        default: nil
        }
    }
}
