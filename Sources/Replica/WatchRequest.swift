internal import KeyValue

/// A client's `WATCH` at the leader, from feature level 3 on. Keys that are absent and have no version get one through the log.
struct WatchRequest {
    let token: UInt64
    let keys: [[UInt8]]
    /// Carries out a command like one of this node's clients.
    let execute: (Command, @escaping (ServiceReply) -> Void) -> Void
    let answer: (ServiceMessage) -> Void

    func begin() {
        // By itself the query would be taken for another `WATCH`.
        let query = Query.transaction(Transaction(conditions: [], commands: [.query(.modifiedSlots(keys: keys))]))
        execute(.query(query)) { reply in
            guard case .outcome(.transaction(let outcomes?)) = reply, case .integers(let versions)? = outcomes.first,
                versions.count == keys.count
            else { return fail(reply) }
            complete(versions)
        }
    }

    private func complete(_ found: [Int64?]) {
        let absent = found.indices.filter { found[$0] == 0 }
        guard !absent.isEmpty else { return answer(.answer(token: token, .integers(found))) }
        execute(.mutation(.watchAbsent(keys: absent.map { keys[$0] }))) { reply in
            guard case .outcome(.integers(let given)) = reply, given.count == absent.count else { return fail(reply) }
            var versions = found
            for (index, version) in zip(absent, given) { versions[index] = version }
            answer(.answer(token: token, .integers(versions)))
        }
    }

    private func fail(_ reply: ServiceReply) {
        switch reply {
        case .outcome(let outcome): answer(.answer(token: token, outcome))
        case .failed(.unavailable), .failed(.indeterminate): answer(.queryRefused(token: token, .notLeader(nil)))
        case .failed: answer(.queryRefused(token: token, .busy))
        }
    }
}
