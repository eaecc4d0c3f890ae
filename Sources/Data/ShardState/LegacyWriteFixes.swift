package import DecreeCommands
import DecreeRows

/// Rewrites two commands whose original encodings must keep the behavior of release 0.2.0 in the log. With the rewrite, reading a
/// consumer's pending entries counts as a redelivery (`GroupRead.countsRedelivery`), and `KEEPTTL` keeps the TTL of a collection
/// (`SetString.keepingCollectionTTL`).
///
/// The leader does the rewriting, since nodes of release 0.7.0 still send the original encodings.
package enum LegacyWriteFixes {
    package static func applied(to write: AnyWrite) -> AnyWrite { corrected(of: write)?.typeErased ?? write }

    package static func applied(to command: Command) -> Command {
        if case .mutation(let mutation) = command, let replaced = corrected(of: mutation) { .mutation(replaced) } else { command }
    }

    /// Corrects an encoded `SessionCommand` in place.
    package static func apply(to bytes: inout [UInt8]) {
        guard mayNeedCorrection(bytes), let command = try? SessionCommand(bytes: bytes),
            let mutation = corrected(of: command.mutation)
        else { return }
        bytes =
            SessionCommand(
                session: command.session, sequence: command.sequence, answeredBelow: command.answeredBelow, previous: command.previous,
                isOrdered: command.isOrdered, mutation: mutation, time: command.time
            ).bytes
    }

    /// A cheap check that avoids decoding most commands. The offsets are those of `SessionCommand`'s byte form.
    private static func mayNeedCorrection(_ bytes: [UInt8]) -> Bool {
        guard bytes.count > 3 else { return false }
        guard !SessionCommand.hasLongKey(bytes) else { return true }
        let rest = bytes.dropFirst(36 + (Int(bytes[2]) << 8 | Int(bytes[3])))
        let operation = GroupRead.number
        return switch Mutation.Kind(rawValue: bytes[1]) {
        case .collection: rest.first == operation
        case .transaction: rest.contains { $0 == operation || $0 == SetString.kindWithTTL }
        // The first operand is the form of the TTL, and 1 is `KEEPTTL`.
        default: bytes[1] == SetString.kindWithTTL && rest.first == 1
        }
    }

    /// Returns the corrected operation, or nil if the write needs no correction.
    private static func corrected(of write: AnyWrite) -> (any WriteOperation)? {
        if write.code.number == SetString.kindWithTTL { return (write.operation as? SetString)?.keepingCollectionTTL }
        guard write.code.number == GroupRead.number, var read = write.operation as? GroupRead, read.readsPending else { return nil }
        read.countsRedelivery = true
        return read
    }

    private static func corrected(of mutation: Mutation) -> Mutation? {
        if case .write(let write) = mutation { return corrected(of: write).map { .write($0) } }
        // Leave a script's transaction alone: its reply is already computed, so its commands must do what they did when it ran.
        guard case .transaction(let transaction) = mutation, transaction.reply == nil else { return nil }
        let commands = transaction.commands.map { command -> Command in
            if case .mutation(let part) = command, let replaced = corrected(of: part) { .mutation(replaced) } else { command }
        }
        guard commands != transaction.commands else { return nil }
        return .transaction(
            Transaction(
                conditions: transaction.conditions, expected: transaction.expected, commands: commands, positions: transaction.positions))
    }
}
