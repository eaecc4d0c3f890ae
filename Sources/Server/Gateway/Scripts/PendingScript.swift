import DecreeRESP
import DecreeReplica
import DecreeRows
import DecreeScripting
import DecreeShardState

/// A client's procedure, from the reservation of its reply until its answer.
final class PendingScript {
    enum State: Equatable {
        /// The script is tried as a read, since it has written nothing lately or is new.
        case probablyReadOnly
        /// The script has been answered as a read. This reply is used only once the scripts before it have been answered too.
        case answeredAsRead(ServiceReply)
        /// The script goes through the log, because it may write or has to keep its order with one that does.
        case needsLogEntry
    }

    var state: State = .needsLogEntry
    /// Whether this is a single script or function that has never run. It is then sent with its source, which a replica may lack.
    var isFirstRun = false
    var isAcrossShards = false
    var procedure: Procedure
    let sequence: Int
    /// For each request of a transaction, what the gateway does after the commit, or nil if only the leader runs that request. The array is
    /// nil unless some request needs the gateway.
    let gatewaySteps: [QueuedTransaction.Step?]?

    init(_ procedure: Procedure, _ sequence: Int, gatewaySteps: [QueuedTransaction.Step?]? = nil) {
        self.procedure = procedure
        self.sequence = sequence
        self.gatewaySteps = gatewaySteps
    }

    /// Merges the leader's replies and messages with the requests that the gateway runs itself, into one step for each request of the
    /// transaction. Returns nil if the gateway runs none, or the leader's reply does not have one item for each request.
    func transactionSteps(of answer: ProcedureReply) -> [QueuedTransaction.Step]? {
        guard let gatewaySteps, let items = WrittenReplies.items(of: answer.reply), items.count == gatewaySteps.count else { return nil }
        var messages: [Int: [Publication]] = [:]
        for (origin, publication) in zip(answer.origins, answer.publications) { messages[origin, default: []].append(publication) }
        return gatewaySteps.indices.map { index in
            guard let published = messages[index] else { return gatewaySteps[index] ?? .reply(.written(items[index])) }
            // Drop the leader's reply to a `PUBLISH`, and count the receivers again: the leader counted before this transaction's
            // subscriptions took effect.
            let isPublish = procedure.requests[index].with { $0.isWord(0, "PUBLISH") || $0.isWord(0, "SPUBLISH") }
            return isPublish ? .publication(published[0]) : .script(.written(items[index]), published)
        }
    }
}

extension Procedure {
    /// The hashes of the scripts and the names of the functions that the procedure calls.
    var scriptNames: [Bytes] {
        sources.map(\.hash) + requests.compactMap { $0.with { $0.isWord(0, "FCALL") || $0.isWord(0, "FCALL_RO") ? $0.copy(1) : nil } }
    }
}
