package import Paxos
package import ShardState

/// The splits and merges that the files of one backup record. The files are copied at different times, so one may have happened between two of them.
package struct CopiedSplits {
    private let transfers: [ShardID: KeyTransfers]

    package init(_ transfers: [ShardID: KeyTransfers]) { self.transfers = transfers }

    /// False if two files would serve the same keys, or none would, or if a receiver would refuse the next attempts of its source.
    package var fitTogether: Bool {
        transfers.allSatisfy { id, own in
            guard own.all.allSatisfy({ fits(merge: $0, of: id) }) else { return false }
            let outgoing = transfers.values.compactMap { $0[.split(to: id.rawValue)] }
            let given = outgoing.contains { $0.stage > .copying }
            guard let incoming = own.incoming, !incoming.isFirstRange else { return !given }
            guard incoming.stage >= .handedOver else { return !given && outgoing.contains { $0.attempt >= incoming.attempt } }
            // Its source may have been removed, and so may any shard through which the keys have passed since.
            return given || transfers.values.count { $0.serves(incoming.keys.lower) } <= 1
        }
    }

    /// True for any other transfer, and if the other shard has been removed.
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
