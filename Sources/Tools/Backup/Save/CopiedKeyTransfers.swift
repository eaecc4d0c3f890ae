package import DecreePaxos
package import DecreeShardState

/// The splits and merges recorded in one backup's files. The files are copied at different times, so keys may have moved in between.
package struct CopiedKeyTransfers {
    private let transfers: [ShardID: KeyTransfers]

    package init(_ transfers: [ShardID: KeyTransfers]) { self.transfers = transfers }

    /// Whether the files agree on who owns each key. False if two files or no file would serve some keys, or if a receiving shard would
    /// refuse its source's next attempt to send them.
    package var areConsistent: Bool {
        transfers.allSatisfy { id, own in
            guard own.all.allSatisfy({ isConsistent(merge: $0, of: id) && isConsistent(withRemovedShard: $0) }) else { return false }
            let outgoing = transfers.values.compactMap { $0[.split(to: id.rawValue)] }
            let given = outgoing.contains { $0.stage > .copying }
            guard let initialTransfer = own.initialTransfer, !initialTransfer.isInitialRange else { return !given }
            guard initialTransfer.stage >= .handedOver else { return !given && outgoing.contains { $0.attempt >= initialTransfer.attempt } }
            // If no file shows the keys leaving, their source shard was removed. Then require only that no two files serve them.
            return given || transfers.values.count { $0.serves(initialTransfer.keys.lower) } <= 1
        }
    }

    /// Whether exactly one file serves the keys of `own`, if the transfer's other shard has no file. True for any other transfer. That
    /// shard may have been added, used and removed while the files were being copied.
    private func isConsistent(withRemovedShard own: KeyTransfer) -> Bool {
        switch own.link {
        case .first: return true
        case .split(let other), .mergeInto(let other), .mergeFrom(let other):
            guard transfers[ShardID(rawValue: other)] == nil, own.hasLeft || own.hasArrived else { return true }
            return transfers.values.count { $0.initialTransfer != nil && $0.serves(own.keys.lower) } == 1
        }
    }

    /// Whether both shards of a merge agree on its progress. True if `own` is not a merge, or if the other shard was removed.
    private func isConsistent(merge own: KeyTransfer, of id: ShardID) -> Bool {
        switch own.link {
        case .mergeInto(let target):
            guard own.hasLeft, let other = transfers[ShardID(rawValue: target)] else { return true }
            return other[.mergeFrom(id.rawValue)]?.hasArrived == true
        case .mergeFrom(let source):
            guard let other = transfers[ShardID(rawValue: source)] else { return true }
            guard let given = other[.mergeInto(id.rawValue)] else { return false }
            return own.hasArrived ? given.hasLeft : given.attempt >= own.attempt
        case .first, .split: return true
        }
    }
}
