import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import DequeModule

/// Tries the scripts of this node's clients as reads, while its replica holds a read lease (docs/internals/distance.md, "Reads below the horizon").
///
/// The later commands of a connection wait behind its script. If that has to go to the leader, they all follow it.
final class LocalProcedures {
    typealias Completion = (ServiceReply) -> Void

    private struct Request {
        let command: Command
        let completion: Completion
    }

    private static let skippedCallsMax: Int = 255
    private static let jobCountMax: Int = 64
    /// The leader is quicker than a table that takes longer.
    private static let waitMax: TimeSpan = .milliseconds(250)
    private static let returnTime: TimeSpan = .milliseconds(1000)

    private let port: any QuickProcedurePort
    private let history: ScriptHistory
    private let replica: Replica
    private let table: any TablePort
    private let clients: any ClientPort
    private var lines: [ConnectionID: Deque<Request>] = [:]
    /// The first request of each line that has none at the leader. The job has the first ones of these.
    private var heads: Deque<(connection: ConnectionID, procedure: Procedure, since: Instant)> = []
    /// A job is void once its procedures have gone to the leader.
    private var job: (job: ReadingJob, isVoid: Bool)?
    /// When a script last went to the leader without having been tried.
    private var missedAt: Instant?

    init(port: any QuickProcedurePort, _ history: ScriptHistory, _ replica: Replica, table: any TablePort, clients: any ClientPort) {
        self.port = port
        self.history = history
        self.replica = replica
        self.table = table
        self.clients = clients
    }

    var deadline: Instant? { heads.first.map { $0.since + Self.waitMax } }

    /// Returns false if the command has to go to the leader now.
    func takes(_ command: Command, of connection: ConnectionID, completion: @escaping Completion) -> Bool {
        if !lines.isEmpty, lines[connection]?.append(Request(command: command, completion: completion)) != nil { return true }
        guard case .mutation(.procedure(let procedure)) = command, connection.isClient else { return false }
        guard replica.isHolder, heads.count < replica.limits.proceduresMax else {
            missedAt = replica.timing.now
            return false
        }
        guard procedure.position == .first ? isWorthTrying(procedure) : mayReturn(behind: procedure) else { return false }
        lines[connection] = [Request(command: command, completion: completion)]
        if procedure.position == .first { heads.append((connection, procedure, replica.timing.now)) } else { forwardAndResume(connection) }
        return true
    }

    /// Whether the connection may be at the leader only because this replica could not read a moment ago. The return costs it a round trip.
    private func mayReturn(behind procedure: Procedure) -> Bool {
        guard procedure.position == .behindProcedures, let missedAt else { return false }
        return replica.timing.now < missedAt + Self.returnTime && history[procedure.name].backOff == nil
    }

    private func isWorthTrying(_ procedure: Procedure) -> Bool {
        guard replica.isHolder, job?.isVoid != true else { return false }
        guard history[procedure.name].backOff?.callsLeft ?? 0 > 0 else { return true }
        history.update(procedure.name) { $0.backOff?.callsLeft -= 1 }
        return false
    }

    /// Call this in each event loop iteration.
    func runNext() {
        guard let deadline else { return }
        guard replica.timing.now < deadline else { return forwardAll() }
        guard job == nil else { return }
        guard replica.isHolder, replica.holdsLeaseAndTime, replica.isTableCurrent, let time = replica.expiry.time else {
            return forwardAll()
        }
        let next: ReadingJob = ReadingJob(
            heads.prefix(Self.jobCountMax).map(\.procedure), below: replica.horizon, at: time, level: replica.status.level, port: port,
            stepsMax: replica.limits.procedureStepsMax)
        job = (next, false)
        table.run(next)
    }

    /// Returns false if the table has finished another job.
    func finishJob() -> Bool {
        guard let verdicts = job?.job.verdicts else { return false }
        guard job.take()?.isVoid == false else {
            missedAt = replica.timing.now
            return true
        }
        for verdict in verdicts {
            guard let head = heads.popFirst() else { break }
            switch verdict {
            case .reply(let reply):
                history.update(head.procedure.name) { $0.backOff = nil }
                answer(head.connection, with: reply)
            case .conflict: forwardAndResume(head.connection)
            case .noRead:
                backOff(head.procedure.name)
                forward(head.connection)
            }
        }
        return true
    }

    func forwardAll() {
        job?.isVoid = true
        missedAt = replica.timing.now
        while let head = heads.popFirst() { forward(head.connection) }
    }

    /// Also forwards the requests that wait for the leader's answers to earlier ones. Nothing would resume them.
    func close() {
        forwardAll()
        for connection in lines.keys.sorted(by: { $0.rawValue < $1.rawValue }) { forward(connection) }
    }

    private func answer(_ connection: ConnectionID, with reply: Bytes?) {
        let answered: Request? = lines[connection]?.popFirst()
        resume(connection)
        answered?.completion(.outcome(.value(reply)))
    }

    private func resume(_ connection: ConnectionID) {
        if case .mutation(.procedure(let next))? = lines[connection]?.first?.command, isWorthTrying(next) {
            heads.append((connection, next, replica.timing.now))
        } else {
            forward(connection)
        }
    }

    /// Later requests wait for these answers. A busy connection would otherwise always have a script at the leader, and never return.
    private func forwardAndResume(_ connection: ConnectionID) {
        let requests: Deque<Request> = lines.updateValue([], forKey: connection) ?? []
        var openCount: Int = requests.count
        for request in requests {
            clients.execute(request.command, of: connection) { [weak self] reply in
                openCount -= 1
                if openCount == 0 {
                    // A failure does not tell that the connection's earlier commands are over.
                    if case .outcome = reply { self?.resume(connection) } else { self?.forward(connection) }
                    self?.replica.timing.requestIteration()
                }
                request.completion(reply)
            }
        }
    }

    /// The line stays until it is empty, since a refusal's completion may bring the connection's next command.
    private func forward(_ connection: ConnectionID) {
        while let request = lines[connection]?.popFirst() {
            clients.execute(request.command, of: connection, completion: request.completion)
        }
        lines[connection] = nil
    }

    private func backOff(_ name: Bytes?) {
        history.update(name) { record in
            let length: Int = record.backOff.map { min(2 * $0.length + 1, Self.skippedCallsMax) } ?? 0
            record.backOff = (length, length)
        }
    }
}
