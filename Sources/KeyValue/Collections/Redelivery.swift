/// From feature level 3 on, a consumer that reads its pending entries gets them delivered again (`groupReadAgain`).
///
/// Clients always send `groupRead`, and the leader replaces it. Only the leader knows the level for certain: the client's node may have no replica
/// of the shard, or run release 0.2.0.
package enum Redelivery {
    package static let neededLevel: UInt16 = 3

    /// What a group at this feature level carries out for `mutation`.
    package static func counted(in mutation: Mutation, atLevel level: UInt16) -> Mutation {
        level >= neededLevel ? replacement(of: mutation) ?? mutation : mutation
    }

    /// The same for a `SessionCommand` in its byte form.
    package static func count(in bytes: inout [UInt8], atLevel level: UInt16) {
        guard level >= neededLevel, mayReadGroup(bytes), let command = try? SessionCommand(bytes: bytes),
            let mutation = replacement(of: command.mutation)
        else { return }
        bytes =
            SessionCommand(
                session: command.session, sequence: command.sequence, answeredBelow: command.answeredBelow, previous: command.previous,
                mutation: mutation, time: command.time
            ).bytes
    }

    static func isCounted(in mutation: Mutation) -> Bool {
        switch mutation {
        case .collection(let command): command.operation == .groupReadAgain
        case .transaction(let transaction):
            transaction.commands.contains { if case .mutation(let part) = $0 { isCounted(in: part) } else { false } }
        default: false
        }
    }

    /// Spares most commands the decoding. The offsets are those of `SessionCommand+Bytes.swift`.
    private static func mayReadGroup(_ bytes: [UInt8]) -> Bool {
        guard bytes.count > 3 else { return false }
        guard !SessionCommand.hasLongKey(bytes) else { return true }
        let rest = bytes.dropFirst(36 + (Int(bytes[2]) << 8 | Int(bytes[3])))
        let operation = CollectionCommand.Operation.groupRead.rawValue
        return switch Mutation.Kind(rawValue: bytes[1]) {
        case .collection: rest.first == operation
        case .transaction: rest.contains(operation)
        default: false
        }
    }

    /// Nil if the mutation reads no pending entries.
    private static func replacement(of mutation: Mutation) -> Mutation? {
        switch mutation {
        case .collection(let read) where read.operation == .groupRead:
            guard read.keys.indices.contains(where: { read.streamID(2 + 2 * $0) != .last }) else { return nil }
            return .collection(CollectionCommand(.groupReadAgain, read.keys, numbers: read.numbers, items: read.items))
        // A script has its reply already, so its commands must do what they did when it ran.
        case .transaction(let transaction) where transaction.reply == nil:
            let commands = transaction.commands.map { command -> Command in
                guard case .mutation(let part) = command, let replaced = replacement(of: part) else { return command }
                return .mutation(replaced)
            }
            guard commands != transaction.commands else { return nil }
            return .transaction(Transaction(conditions: transaction.conditions, expected: transaction.expected, commands: commands))
        default: return nil
        }
    }
}
