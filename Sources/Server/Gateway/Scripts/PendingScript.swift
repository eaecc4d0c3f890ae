import DecreeRESP
import DecreeRows
import DecreeShardState

/// A client's procedure, from the reservation of its reply until its answer.
final class PendingScript {
    var procedure: Procedure
    let sequence: Int
    /// Set for a transaction with requests that need the connection. A part is nil if the leader runs its request.
    let ownParts: [QueuedTransaction.Part?]?

    init(_ procedure: Procedure, _ sequence: Int, ownParts: [QueuedTransaction.Part?]? = nil) {
        self.procedure = procedure
        self.sequence = sequence
        self.ownParts = ownParts
    }
}

extension Procedure {
    /// The hashes of its scripts, and the names of its functions.
    var scriptNames: [Bytes] {
        sources.map(\.hash) + requests.compactMap { $0.with { $0.isWord(0, "FCALL") || $0.isWord(0, "FCALL_RO") ? $0.copy(1) : nil } }
    }
}
