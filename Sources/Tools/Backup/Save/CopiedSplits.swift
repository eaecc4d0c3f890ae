package import DecreePaxos
package import DecreeShardState

/// The splits and merges recorded in one backup's files. The files are copied at different times, so keys may have moved in between.
package struct CopiedSplits {
    private let transfers: [ShardID: KeyTransfers]

    package init(_ transfers: [ShardID: KeyTransfers]) { self.transfers = transfers }

    /// False if two files would serve the same keys, or none would, or if a receiver would refuse its source's next attempts.
    package var areConsistent: Bool {
        transfers.allSatisfy { id, own in
            guard own.all.allSatisfy({ fits(merge: $0, of: id) && fits(withRemovedShard: $0) }) else { return false }
            let outgoing = transfers.values.compactMap { $0[.split(to: id.rawValue)] }
            let given = outgoing.contains { $0.stage > .copying }
            guard let incoming = own.incoming, !incoming.isFirstRange else { return !given }
            guard incoming.stage >= .handedOver else { return !given && outgoing.contains { $0.attempt >= incoming.attempt } }
            // The source may have been removed, and so may any shard that the keys have passed through since.
            return given || transfers.values.count { $0.serves(incoming.keys.lower) } <= 1
        }
    }

    /// Checks a transfer with a shard that has no file, and returns true for any other. A shard may be added, pass keys on and be removed
    /// between two copies.
    private func fits(withRemovedShard own: KeyTransfer) -> Bool {
        switch own.link {
        case .first: return true
        case .split(let other), .mergeInto(let other), .mergeFrom(let other):
            guard transfers[ShardID(rawValue: other)] == nil, own.hasLeft || own.hasArrived else { return true }
            return transfers.values.count { $0.incoming != nil && $0.serves(own.keys.lower) } == 1
        }
    }

    /// Checks that both sides of a merge agree. True for any other transfer, and if the other shard was removed.
    private func fits(merge own: KeyTransfer, of id: ShardID) -> Bool {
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
