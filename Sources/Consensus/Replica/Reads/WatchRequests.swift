import DecreeCommands
import DecreeShardState

/// The leader's side of `WATCH`. It returns each key's version, the slot of its last change, which `EXEC` later
/// compares. A key that does not exist and has no version is given one by a log entry.
final class WatchRequests {
    /// The keys of each `WATCH` whose read is in flight. If the client's node has sent the request again, there is one list of keys for
    /// each time that it came.
    private var watchedKeysByQuery: [QueryID: [[[UInt8]]]] = [:]
    private let execute: (Command, @escaping (ServiceReply) -> Void) -> Void
    private let deliverAnswer: (ReplicaAnswer) -> Void

    init(execute: @escaping (Command, @escaping (ServiceReply) -> Void) -> Void, deliverAnswer: @escaping (ReplicaAnswer) -> Void) {
        self.execute = execute
        self.deliverAnswer = deliverAnswer
    }

    func recordWatchedKeys(_ keys: [[UInt8]], for id: QueryID) { watchedKeysByQuery[id, default: []].append(keys) }

    /// Returns true if the answer belongs to a `WATCH`. This type then delivers it, perhaps after giving absent keys a version.
    func handleAnswerIfOwn(_ answer: ReplicaAnswer) -> Bool {
        guard !watchedKeysByQuery.isEmpty else { return false }
        switch answer {
        case .readAnswered(let id, let outcome):
            guard let keys = takeWatchedKeys(of: id) else { return false }
            if outcome == .failed(.locked) {
                readVersionsThroughLog(keys, for: id)
            } else {
                assignMissingVersionsAndReply(outcome, of: keys, for: id)
            }
            return true
        case .readRefused(let id, _): _ = takeWatchedKeys(of: id)
        case .commandApplied, .proposalRefused: break
        }
        return false
    }

    private func takeWatchedKeys(of id: QueryID) -> [[UInt8]]? {
        let keys = watchedKeysByQuery[id]?.popLast()
        if watchedKeysByQuery[id]?.isEmpty == true { watchedKeysByQuery[id] = nil }
        return keys
    }

    /// Reads the versions of locked keys by sending the query through the log. A direct read might always find the keys locked, but a log
    /// entry waits only for the commands before it.
    private func readVersionsThroughLog(_ keys: [[UInt8]], for id: QueryID) {
        let read = Transaction(conditions: [], commands: [.query(.modifiedSlots(keys: keys))])
        execute(.mutation(.transaction(read))) { [self] reply in
            guard case .outcome(.transaction(let outcomes?)) = reply, let first = outcomes.first else {
                return deliverAnswer(Self.answer(reply, to: id))
            }
            assignMissingVersionsAndReply(first, of: keys, for: id)
        }
    }

    private func assignMissingVersionsAndReply(_ outcome: Outcome, of keys: [[UInt8]], for id: QueryID) {
        guard case .integers(let found) = outcome, found.count == keys.count, found.contains(0) else {
            return deliverAnswer(.readAnswered(id, outcome))
        }
        let absent = found.indices.filter { found[$0] == 0 }
        execute(.mutation(.watchAbsent(keys: absent.map { keys[$0] }))) { [deliverAnswer] reply in
            switch reply {
            case .outcome(.integers(let given)) where given.count == absent.count:
                var versions = found
                for (index, version) in zip(absent, given) { versions[index] = version }
                deliverAnswer(.readAnswered(id, .integers(versions)))
            default: deliverAnswer(Self.answer(reply, to: id))
            }
        }
    }

    private static func answer(_ reply: ServiceReply, to id: QueryID) -> ReplicaAnswer {
        switch reply {
        case .outcome(let outcome): .readAnswered(id, outcome)
        case .failed(.unavailable), .failed(.indeterminate): .readRefused(id, .notLeader(nil))
        case .failed: .readRefused(id, .busy)
        }
    }
}
