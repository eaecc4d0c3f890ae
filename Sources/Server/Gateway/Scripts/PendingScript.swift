import DecreeRESP
import DecreeReplica
import DecreeRows
import DecreeScripting
import DecreeShardState

/// A client's script that has begun and is not answered yet. It can also be a transaction or costly command that the leader runs like a
/// script.
final class PendingScript {
    enum State: Equatable {
        /// The script is first sent as a read, bypassing the log, because its recent runs wrote nothing or it has never run.
        case probablyReadOnly
        /// The script has run as a read and wrote nothing. Its reply is kept here until the scripts before it in the pipeline are answered
        /// too.
        case answeredAsReadOnly(ServiceReply)
        /// The script is sent through the log, because it may write, or has to stay in order with a script that does.
        case needsLogEntry
    }

    var state: State = .needsLogEntry
    /// Whether this is a single script or function that has never run. It is then sent with its source, which the replica that runs it may
    /// not have cached yet.
    var hasNeverRunBefore = false
    var runsAcrossShards = false
    var hasRunInline: Bool = false
    var procedure: Procedure
    let replySequence: Int
    /// For a transaction: what the gateway has to do for each queued request after the commit, such as a `SELECT`. An element is nil if the
    /// leader runs that request completely. The array is nil if that is true of all requests.
    let stepsAfterCommit: [QueuedTransaction.ExecStep?]?

    init(_ procedure: Procedure, _ sequence: Int, stepsAfterCommit: [QueuedTransaction.ExecStep?]? = nil) {
        self.procedure = procedure
        self.replySequence = sequence
        self.stepsAfterCommit = stepsAfterCommit
    }

    /// Splits the leader's reply to a transaction into one step for each queued request, from which the reply to `EXEC` is built. A step is
    /// either a result from the leader, or a request that the gateway still has to run. Returns nil if the leader has run all requests, or
    /// if its reply has the wrong number of items.
    func execSteps(of answer: ProcedureReply) -> [QueuedTransaction.ExecStep]? {
        guard let stepsAfterCommit, let items = EncodedReplies.items(of: answer.reply), items.count == stepsAfterCommit.count else {
            return nil
        }
        var messages: [Int: [Publication]] = [:]
        for (origin, publication) in zip(answer.publishingRequestIndexes, answer.publications) {
            messages[origin, default: []].append(publication)
        }
        return stepsAfterCommit.indices.map { index in
            guard let published = messages[index] else { return stepsAfterCommit[index] ?? .reply(.encoded(items[index])) }
            // For a `PUBLISH`, discard the leader's reply, so that the gateway counts the receivers itself. The leader counted them before
            // a `SUBSCRIBE` in this same transaction took effect.
            let isPublish = procedure.requests[index].with { $0.isWord(0, "PUBLISH") || $0.isWord(0, "SPUBLISH") }
            return isPublish ? .publication(published[0]) : .scriptResult(.encoded(items[index]), published)
        }
    }
}

extension Procedure {
    /// The hashes of the scripts and the names of the functions that the procedure calls.
    var scriptHashesAndFunctionNames: [Bytes] {
        sources.map(\.hash) + requests.compactMap { $0.with { $0.isWord(0, "FCALL") || $0.isWord(0, "FCALL_RO") ? $0.copy(1) : nil } }
    }
}
