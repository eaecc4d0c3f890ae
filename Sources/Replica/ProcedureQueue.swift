internal import DequeModule
internal import KeyValue
internal import Paxos

/// Carries out procedures where this node leads the shard: one after the other, each on the rows as the one before has left them. So many
/// scripts for one key take one commit together, and not one each.
///
/// The effects enter the log under the session and sequence of the procedure. The entry says which rows the procedure has found: if another command
/// has changed one of them meanwhile, nothing happens, and the client's node sends the procedure again.
final class ProcedureQueue {
    private struct CommandID: Hashable {
        let session: SessionID
        let sequence: UInt64
    }

    private struct Waiting {
        let origin: NodeID
        let id: CommandID
        /// The command that the session has sent before.
        let previous: UInt64
        let command: SessionCommand
        let procedure: Procedure
    }

    private let port: any ProcedurePort
    private let replica: Replica
    private let refuse: (NodeID, SessionID, UInt64, Refusal) -> Void
    private let read: (Query, @escaping (ServiceReply) -> Void) -> Void
    private let waitingMax: Int

    private var ballot: Ballot?
    private var waiting: Deque<Waiting> = []
    private var running: Waiting?
    /// Another shard has these keys of the running procedure.
    private var movedKeys: [[UInt8]] = []
    /// The rows that procedures have written and the table lacks, each with its last writer.
    private var written: [[UInt8]: (row: FoundRow?, by: CommandID)] = [:]
    private var writers: [CommandID: [[UInt8]]] = [:]
    /// The procedure that has deleted all keys, until it is applied. The next one waits for it.
    private var clearing: CommandID?
    /// Procedures that need a collection which one before them has written. Its elements can be read only once the table has them.
    private var finding: [(keys: [[UInt8]], completion: ([FoundRow?]?) -> Void)] = []

    init(
        port: any ProcedurePort, replica: Replica, waitingMax: Int, refuse: @escaping (NodeID, SessionID, UInt64, Refusal) -> Void,
        read: @escaping (Query, @escaping (ServiceReply) -> Void) -> Void
    ) {
        self.port = port
        self.replica = replica
        self.waitingMax = waitingMax
        self.refuse = refuse
        self.read = read
    }

    func take(from origin: NodeID, previous: UInt64, _ bytes: [UInt8]) {
        guard let command = try? SessionCommand(bytes: bytes), case .procedure(let procedure) = command.mutation else { return }
        let id = CommandID(session: command.session, sequence: command.sequence)
        followLeader()
        guard ballot != nil else { return refuse(origin, id.session, id.sequence, .notLeader(replica.status.leader?.rawValue)) }
        // Sent again while it is under way: its outcome is the answer to both.
        guard running?.id != id, !waiting.contains(where: { $0.id == id }), !replica.isUnderWay(id.session, id.sequence) else { return }
        guard waiting.count < waitingMax else { return refuse(origin, id.session, id.sequence, .busy) }
        waiting.append(Waiting(origin: origin, id: id, previous: previous, command: command, procedure: procedure))
        runNext()
    }

    /// To be called whenever this replica may have begun or ceased to lead.
    func followLeader() {
        guard ballot != replica.status.leads else { return }
        ballot = replica.status.leads
        written = [:]
        writers = [:]
        clearing = nil
        let refused = waiting
        waiting = []
        for procedure in refused { refuse(procedure) }
        findAgain()
    }

    func applied(_ session: SessionID, _ sequence: UInt64) {
        guard !writers.isEmpty || clearing != nil else { return }
        let id = CommandID(session: session, sequence: sequence)
        for key in writers.removeValue(forKey: id) ?? [] where written[key]?.by == id { written[key] = nil }
        findAgain()
        guard clearing == id else { return }
        clearing = nil
        runNext()
    }

    private func refuse(_ procedure: Waiting) {
        refuse(procedure.origin, procedure.id.session, procedure.id.sequence, .notLeader(replica.status.leader?.rawValue))
    }

    private func runNext() {
        guard running == nil, clearing == nil, let next = waiting.popFirst() else { return }
        guard let time = replica.groupTime else {
            refuse(next)
            return runNext()
        }
        running = next
        let startedUnder = ballot
        port.run(next.procedure, at: time, rows: self) { [self] result in finished(next, result, startedUnder) }
    }

    private func finished(_ procedure: Waiting, _ result: ProcedureResult?, _ startedUnder: Ballot?) {
        running = nil
        followLeader()
        // An entry with such keys is refused when it is applied, and the client's node asks the other shard.
        let refused = movedKeys.map { WatchedKey(key: $0, modifiedSlot: .max) }
        movedKeys = []
        let result =
            refused.isEmpty
            ? result : ProcedureResult(transaction: Transaction(conditions: refused, commands: []), written: [], deletesAll: false)
        if let result, ballot == startedUnder, ballot != nil { propose(procedure, result) } else { refuse(procedure) }
        runNext()
    }

    private func propose(_ procedure: Waiting, _ result: ProcedureResult) {
        let id = procedure.id
        let command = SessionCommand(
            session: id.session, sequence: id.sequence, answeredBelow: procedure.command.answeredBelow,
            previous: procedure.command.previous,
            mutation: .transaction(result.transaction))
        let isTaken = replica.propose(
            from: procedure.origin, session: id.session, sequence: id.sequence, previous: procedure.previous, command: command.bytes)
        guard isTaken else { return }
        if result.deletesAll {
            clearing = id
        } else if !result.written.isEmpty {
            writers[id] = result.written.map(\.key)
            for (key, row) in result.written { written[key] = (row, id) }
        }
    }
}

extension ProcedureQueue: ProcedureRows {
    private func findAgain() {
        let earlier = finding
        finding = []
        for (keys, completion) in earlier { find(keys, completion: completion) }
    }

    func find(_ keys: [[UInt8]], completion: @escaping ([FoundRow?]?) -> Void) {
        guard !keys.contains(where: { written[$0]?.row?.content.kind != nil }) else { return finding.append((keys, completion)) }
        let missing = keys.filter { written[$0] == nil }
        let known = keys.map { written[$0]?.row }
        guard !missing.isEmpty else { return completion(known) }
        // One query, so that all rows are of one slot.
        answer(.rows(keys: missing)) { [self, written] outcome in
            if outcome == .failed(.keysElsewhere) { movedKeys = missing }
            guard case .items(let outcomes) = outcome, outcomes.count == missing.count else { return completion(nil) }
            var found = outcomes.map(FoundRow.init)[...]
            completion(zip(keys, known).map { key, row in written[key] == nil ? found.popFirst() ?? nil : row })
        }
    }

    func answer(_ query: Query, completion: @escaping (Outcome?) -> Void) {
        read(query) { reply in
            if case .outcome(let outcome) = reply { completion(outcome) } else { completion(nil) }
        }
    }
}

extension FoundRow {
    /// Nil for a key that does not exist.
    init?(_ outcome: Outcome) {
        guard case .items(let parts) = outcome, parts.count == 3, case .value(let value?) = parts[0], case .integer(let kind) = parts[1],
            case .integer(let instant) = parts[2]
        else { return nil }
        let collection = Collection.Kind(rawValue: UInt8(truncatingIfNeeded: kind)).flatMap { Collection(kind: $0, bytes: value) }
        self.init(content: collection.map { .collection($0) } ?? .string(value), expiresAt: instant > 0 ? UInt64(instant) : nil)
    }
}
