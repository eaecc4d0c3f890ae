package import KeyValue
package import Paxos

/// The splits as the files of one backup record them. Each file is of another moment, so a split may have come between two of them.
package struct CopiedSplits {
    private let transfers: [ShardID: KeyTransfers]

    package init(_ transfers: [ShardID: KeyTransfers]) { self.transfers = transfers }

    /// False if two files would serve the same keys, or none would.
    package var fitTogether: Bool {
        transfers.allSatisfy { id, own in
            let given = transfers.values.contains { ($0[id.rawValue]?.stage ?? .copying) > .copying }
            guard let incoming = own.incoming, !incoming.isFirstRange, incoming.stage >= .handedOver else { return !given }
            return given || !transfers.contains { $0.key != id && $0.value.serves(incoming.keys.lower) }
        }
    }
}
