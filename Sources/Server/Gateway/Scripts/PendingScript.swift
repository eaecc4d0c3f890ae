import DecreeRESP
import DecreeReplica
import DecreeRows
import DecreeScripting
import DecreeShardState

/// A client's procedure, from the reservation of its reply until its answer.
final class PendingScript {
    enum State: Equatable {
        /// It has only read lately, or is new.
        case probablyReads
        /// It has been answered as a read. That counts once the scripts before it have been.
        case hasRead(ServiceReply)
        case needsEntry
    }

    var state: State = .needsEntry
    /// It is a single script or function that has never run. A replica may lack its text.
    var isNew = false
    var isAcrossShards = false
    var procedure: Procedure
    let sequence: Int
    /// Set for a transaction with requests that need the connection. A part is nil if the leader runs its request.
    let ownParts: [QueuedTransaction.Part?]?

    init(_ procedure: Procedure, _ sequence: Int, ownParts: [QueuedTransaction.Part?]? = nil) {
        self.procedure = procedure
        self.sequence = sequence
        self.ownParts = ownParts
    }

    /// Returns the requests that need the connection, between the replies and messages of the others. Nil if there are none.
    func parts(of answer: ProcedureReply) -> [QueuedTransaction.Part]? {
        guard let ownParts, let items = WrittenReplies.items(of: answer.reply), items.count == ownParts.count else { return nil }
        var messages: [Int: [Publication]] = [:]
        for (origin, publication) in zip(answer.origins, answer.publications) { messages[origin, default: []].append(publication) }
        return ownParts.indices.map { index in
            guard let published = messages[index] else { return ownParts[index] ?? .reply(.written(items[index])) }
            // The leader has counted the receivers before this transaction's subscriptions.
            let isPublish = procedure.requests[index].with { $0.isWord(0, "PUBLISH") || $0.isWord(0, "SPUBLISH") }
            return isPublish ? .publication(published[0]) : .script(.written(items[index]), published)
        }
    }
}

extension Procedure {
    /// The hashes of its scripts, and the names of its functions.
    var scriptNames: [Bytes] {
        sources.map(\.hash) + requests.compactMap { $0.with { $0.isWord(0, "FCALL") || $0.isWord(0, "FCALL_RO") ? $0.copy(1) : nil } }
    }
}
