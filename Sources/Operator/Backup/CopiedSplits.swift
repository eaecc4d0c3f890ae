package import Paxos
package import ShardState

/// The splits that the files of one backup record. The files are copied at different times, so a split may have happened between two of them.
package struct CopiedSplits {
    private let transfers: [ShardID: KeyTransfers]

    package init(_ transfers: [ShardID: KeyTransfers]) { self.transfers = transfers }

    /// False if two files would serve the same keys, or none would, or if a receiver would refuse the next attempts of its source.
    package var fitTogether: Bool {
        transfers.allSatisfy { id, own in
            let outgoing = transfers.values.compactMap { $0[id.rawValue] }
            let given = outgoing.contains { $0.stage > .copying }
            guard let incoming = own.incoming, !incoming.isFirstRange else { return !given }
            guard incoming.stage >= .handedOver else { return !given && outgoing.contains { $0.attempt >= incoming.attempt } }
            return given || !transfers.contains { $0.key != id && $0.value.serves(incoming.keys.lower) }
        }
    }
}
