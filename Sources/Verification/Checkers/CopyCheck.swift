import DecreeCommands
import DecreeShardState

/// Invariants of a shard while keys are copied to it. Clients would see a violation only if a TTL is renewed at just the wrong moment.
enum CopyCheck {
    /// Returns the violation that the command caused, if any. `transfers` is the state before the command.
    static func problem(_ mutation: Mutation, _ outcome: Outcome, under transfers: KeyTransfers) -> String? {
        guard let initialTransfer = transfers.initialTransfer, initialTransfer.stage == .copying else { return nil }
        switch mutation {
        case .removeExpired(let keys, _) where !keys.isEmpty:
            return "splits: \(String(decoding: keys[0], as: UTF8.self)) expires in a copy, while its former shard serves it"
        case .transfer(.put(initialTransfer.attempt, _, _)) where outcome == .failed(.transferOutdated):
            return "splits: a collection has vanished from the copy, which has to begin again"
        default: return nil
        }
    }
}
