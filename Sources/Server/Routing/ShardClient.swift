import Commands
internal import Paxos
internal import Replica
import Rows
import ShardState
internal import Sharding

/// One node's client of one shard. It keeps a session, finds the leader, retries, and answers each command exactly once.
///
/// The session's commands travel in runs. Each command names the one sent before it, so a leader takes them in order or not at all. When an
/// answer is overdue, or the leader changes, the client starts a new run from the lowest unanswered command. Commands that have already
/// been applied are answered from the outcomes that the session keeps.
final class ShardClient {
    /// The delay before a retry after a refusal.
    private static let retryDelay = TimeSpan.milliseconds(10)
    /// Retries go to a node for this long after it has answered as the leader. Even a leader refuses the writes behind one that it has not taken.
    private static let leaderMemory = TimeSpan.milliseconds(100)
    /// How long the client waits for an answer before it sends again.
    private let resendDelay: TimeSpan

    private let node: NodeID
    /// The other nodes, those that should have replicas first.
    var peers: [NodeID]
    private let failures: ShardFailures
    private let requestTimeout: TimeSpan
    private let limits: ShardLimits
    private let timing: any TimingPort
    /// Sends a message to a node, which may be this one.
    private let send: (ServiceMessage, NodeID) -> Void

    private var session: SessionID?
    private var isOpen = false
    /// If not, an idle session expires, and the next write opens another one.
    var isKeptAlive: Bool = true
    private var writes = PendingRing<PendingWrite>()
    /// The first write that this run has not sent yet, and the write sent before it (0 if there is none).
    private var runNext: UInt64 = 1
    private var runPrevious: UInt64 = 0
    /// The last write of this run whose outcome the session keeps. It keeps none for its own commands.
    private var runMutation: UInt64 = 0
    /// How far a run may go beyond the lowest unanswered write. A leader that refuses one write refuses all that were sent after it, and they
    /// are sent again. So after a refusal few are sent, and one more with each answer.
    private var window = UInt64.max
    /// A busy leader has taken the writes below this one, so the next run does not repeat them. A second attempt would leave them in doubt if
    /// the session turns out to have expired.
    private var takenBelow: UInt64 = 0
    /// When the last command was sent that needs an entry, and so keeps the session alive.
    private var lastSentAt = Instant.zero
    private var deferred: DeferredWrites
    private var queries: PendingRing<PendingQuery>
    /// The last write that stands for a locked query. Later queries must not come before it.
    private var lastLoggedQuery: UInt64 = 0
    /// Locked queries that are sent again in a moment.
    private var lockedQueries: (all: [PendingQuery], until: Instant) = ([], .distantFuture)
    /// The node that gets the messages; nil while no leader is known.
    private var leader: NodeID?
    /// The leader that this node's own replica last named.
    private var leaderOfReplica: NodeID?
    /// This node's replica is not a member of the group and knows no leader, so the client asks the other nodes.
    private var isNotMember = false
    private var lastLeader: (node: NodeID, until: Instant)?
    private var retryAt: Instant?
    /// The leader has refused a write for lack of room since the last retry.
    private var wasDiskFull: Bool = false

    typealias Completion = (ServiceReply) -> Void

    /// With `isLongPolling` the leader answers only after an event, or after `ShardLimits.longPollTime`.
    init(_ settings: ShardServer.Settings, _ timing: any TimingPort, isLongPolling: Bool, send: @escaping (ServiceMessage, NodeID) -> Void)
    {
        let pollTime = isLongPolling ? ShardLimits.longPollTime : .zero
        resendDelay = pollTime + .milliseconds(1000)
        requestTimeout = pollTime + settings.cluster.requestTimeout
        deferred = DeferredWrites(timeout: requestTimeout)
        node = settings.node
        peers = settings.peers
        failures = ShardFailures(shardName: settings.shard.name)
        limits = settings.limits
        self.timing = timing
        self.send = send
        // An answer to an earlier process of this node may still arrive, so tokens start at a random number.
        queries = PendingRing(base: timing.random() >> 16 + 1)
    }

    var writeCount: Int { writes.count + deferred.count }
    var awaitsOutcomes: Bool { deferred.count > 0 || firstWaiting != nil }
    var queryCount: Int { queries.openCount + lockedQueries.all.count }
    private var keepAliveInterval: TimeSpan { limits.sessionTimeToLive / 3 }
    private var keepAliveAt: Instant { isKeptAlive && isOpen && writes.isEmpty ? lastSentAt + keepAliveInterval : .distantFuture }

    // MARK: Commands

    func write(_ mutation: Mutation, completion: @escaping Completion) {
        if let refusal = limits.refusal(of: .mutation(mutation)) { return completion(.failed(refusal)) }
        guard writeCount < limits.writesMax else { return completion(.failed(failures.full)) }
        openSessionIfNeeded()
        _ = writes.append(PendingWrite(mutation: mutation, deadline: timing.now + requestTimeout, completion: completion))
        sendRun()
    }

    /// `firstDeadline` is that of a query which has been locked before.
    func query(_ query: Query, firstDeadline: Instant? = nil, completion: @escaping Completion) {
        if leader != node, let refusal = limits.refusal(of: .query(query)) { return completion(.failed(refusal)) }
        guard queryCount < limits.queriesMax else { return completion(.failed(failures.full)) }
        let pending = PendingQuery(query: query, deadline: timing.now + requestTimeout, completion: completion)
        pending.firstDeadline = firstDeadline
        sendQuery(queries.append(pending))
    }

    func removeQueries() -> [Completion] {
        (queries.numbers.compactMap { queries.remove($0) } + exchange(&lockedQueries, with: ([], .distantFuture)).all).map(\.completion)
    }

    private func openSessionIfNeeded() {
        guard session == nil else { return }
        session = SessionID(node: node.rawValue, random: timing.random())
        isOpen = false
        restartRun()
        let open = Mutation.openSession(timeToLive: UInt64(limits.sessionTimeToLive.milliseconds))
        _ = writes.append(PendingWrite(mutation: open, deadline: .distantFuture, completion: nil))
    }

    // MARK: Sending

    /// This node's own replica decides who leads. If it is not a member and knows no leader, the client starts with the first peer.
    func leaderIs(_ leader: NodeID?, isNotMember: Bool) {
        self.isNotMember = isNotMember
        guard leader != leaderOfReplica || (isNotMember && self.leader == nil) else { return }
        leaderOfReplica = leader
        switchLeader(to: leader ?? (isNotMember ? peers.first : nil))
    }

    private func switchLeader(to leader: NodeID?) {
        guard leader != self.leader else { return }
        self.leader = leader
        (window, wasDiskFull) = (.max, false)
        resendAll()
    }

    private func resendAll(exceptBelow taken: UInt64 = 0) {
        retryAt = nil
        restartRun()
        takenBelow = taken
        sendRun()
        for token in queries.numbers {
            queries[token]?.isSent = false
            sendQuery(token)
        }
    }

    private func restartRun() {
        runNext = writes.base
        runPrevious = 0
        runMutation = 0
        takenBelow = 0
    }

    private func sendRun() {
        guard let leader, let session, retryAt == nil else { return }
        runNext = max(runNext, writes.base)
        let now = timing.now
        while runNext < writes.next, runNext - writes.base < window {
            let number = runNext
            guard let write = writes[number] else {
                runNext += 1
                continue
            }
            guard isOpen || write.isOpening else { return }
            let (previous, previousMutation) = (runPrevious, runMutation)
            runPrevious = number
            if write.completion != nil { runMutation = number }
            runNext = number + 1
            if number < takenBelow, write.openAttempts > 0 { continue }
            var mutation = write.mutation
            if write.sentCount == 0, let procedure = write.procedure, procedure.position != nil, now < lastSentAt + keepAliveInterval {
                mutation = .procedure(procedure.firstAttempt)
            } else {
                lastSentAt = now
            }
            write.openAttempts += 1
            write.sentCount += 1
            write.sentAt = now
            let command = SessionCommand(
                session: session, sequence: number, answeredBelow: writes.base, previous: previousMutation, mutation: mutation)
            let bytes = command.bytes
            write.byteCount = bytes.count
            send(.propose(session: session, sequence: number, previous: previous, command: bytes), leader)
        }
    }

    private func sendQuery(_ token: UInt64) {
        guard let leader, retryAt == nil, lastLoggedQuery == 0, let query = queries[token], !query.isSent else { return }
        query.isSent = true
        query.sentAt = timing.now
        send(.query(token: token, query.query), leader)
    }

    // MARK: Answers

    func received(_ message: ServiceMessage, from sender: NodeID) {
        if isNotMember, sender != node, message.comesFromLeader { lastLeader = (sender, timing.now + Self.leaderMemory) }
        switch message {
        case .outcome(let session, let sequence, let outcome):
            if deferred.count > 0 { finishDeferred(CommandID(session: session, sequence: sequence), outcome) }
            if session == self.session { finish(sequence, outcome) }
            releaseQueries()
        case .answer(let token, .failed(.locked)): queryIsLocked(token)
        case .refused(let session, let sequence, let refusal):
            if session == self.session { refused(sequence, refusal, by: sender) }
            releaseQueries()
        case .answer(let token, let outcome):
            queries.remove(token)?.completion(.outcome(outcome))
        case .queryRefused(let token, let refusal):
            if !isOutdated(refusal, of: sender) { queryRefused(token, refusal) }
        case .answerTooLarge(let token, let byteCount):
            queries.remove(token)?.completion(
                .failed(.tooLarge("the answer of \(byteCount) bytes is more than one node sends another: ask for less at once")))
        case .propose, .query, .snapshotWanted, .snapshotChunk, .snapshotUnavailable, .tableHash, .rowsHashWanted, .rowsHash, .noReplica,
            .leads, .changesWanted, .changes:
            break
        }
    }

    private func finish(_ sequence: UInt64, _ outcome: Outcome) {
        guard let write = writes[sequence] else { return }
        switch outcome {
        case .failed(.noSession): sessionLost(at: sequence)
        case .failed where write.isOpening:
            sessionLost(at: sequence)
            retryLater()
        case .failed(.outOfOrder), .failed(.sessionFull):
            // The next attempt tells a full session which outcomes it may forget.
            // The attempt stays open: the leader and this node's own table may both report it, and it must not be subtracted twice.
            takenBelow = 0
            retryLater()
        case .failed(.deferred):
            _ = writes.remove(sequence)
            if let session, let completion = write.completion {
                deferred.add(CommandID(session: session, sequence: sequence), at: timing.now, completion: completion)
            }
            growWindow()
        case .failed(.alreadyAnswered):
            writes.remove(sequence)?.completion?(.failed(failures.indeterminate))
        case .values(let reply) where write.procedure != nil: finish(sequence, write, unlogged: reply.first ?? nil)
        case .value(Procedure.diskFullReply) where write.procedure != nil:
            _ = writes.remove(sequence)
            growWindow()
            write.completion?(.failed(failures.diskFull))
        case _ where write.wasOvertaken(outcome):
            _ = writes.remove(sequence)
            guard timing.now < write.deadline else { return write.completion?(.failed(failures.overtaken)) ?? () }
            write.openAttempts = 0
            _ = writes.append(write)
            sendRun()
        case .done, .set, .value, .values, .integer, .integers, .page, .type, .transaction, .items, .failed:
            _ = writes.remove(sequence)
            if write.isOpening {
                isOpen = true
                restartRun()
                sendRun()
            }
            growWindow()
            write.completion?(.outcome(outcome))
        }
    }

    private func finishDeferred(_ id: CommandID, _ outcome: Outcome) {
        deferred.received(outcome, of: id, at: timing.now)?(.outcome(outcome))
    }

    /// Their outcomes may have been lost.
    private func askForDeferred() {
        let (open, overdue) = deferred.review(at: timing.now)
        for completion in overdue { completion(.failed(failures.indeterminate)) }
        guard !open.isEmpty else { return }
        query(.deferredOutcomes(open)) { [weak self] reply in
            guard case .outcome(.values(let outcomes)) = reply else { return }
            for case (let id, let bytes?) in zip(open, outcomes) {
                if let outcome = try? Outcome(bytes: bytes) { self?.finishDeferred(id, outcome) }
            }
        }
    }

    /// The later queries follow it into the log, since one of them may belong to the same pipeline.
    private func queryIsLocked(_ token: UInt64) {
        guard let first = queries[token] else { return }
        guard first.query.inLog != nil else {
            _ = queries.remove(token)
            guard timing.now < first.firstDeadline ?? first.deadline else {
                return first.completion(.failed(.busy("long commands keep keys of shard \(failures.shardName) locked; try again")))
            }
            lockedQueries = (lockedQueries.all + [first], min(lockedQueries.until, timing.now + Self.retryDelay))
            return
        }
        let logged = queries.numbers.filter { $0 >= token && queries[$0]?.query.inLog != nil }.compactMap { queries.remove($0) }
        for pending in logged {
            guard let transaction = pending.query.inLog else { continue }
            write(.transaction(transaction)) { pending.completion(pending.query.reply(ofLogged: $0)) }
            lastLoggedQuery = writes.next - 1
        }
    }

    private func releaseQueries() {
        guard lastLoggedQuery > 0, writes.base > lastLoggedQuery else { return }
        lastLoggedQuery = 0
        for token in queries.numbers { sendQuery(token) }
    }

    /// The leader has answered a procedure as a read. Another attempt may write, so then only the log's answer counts. An earlier command of
    /// the same connection may be sent again, and would take effect after this one.
    private func finish(_ sequence: UInt64, _ write: PendingWrite, unlogged reply: Bytes?) {
        guard write.sentCount == 1 else { return }
        guard write.procedure?.position == .first || sequence == writes.base else { return retryLater() }
        finish(sequence, .value(reply))
    }

    private func shrinkWindow() {
        guard retryAt == nil else { return }
        window = max(1, min(window, max(runNext, writes.base) - writes.base) / 2)
    }

    private func growWindow() {
        guard window < .max else { return }
        window = window < UInt64(limits.writesMax) ? window + 1 : .max
        sendRun()
    }

    /// The client has already sent everything to the next node. It has to wait for that node's answer, or it might skip the leader.
    private func isOutdated(_ refusal: Refusal, of sender: NodeID) -> Bool { isNotMember && sender != leader && refusal == .notLeader(nil) }

    private func refused(_ sequence: UInt64, _ refusal: Refusal, by sender: NodeID) {
        guard let write = writes[sequence] else { return }
        write.openAttempts = max(0, write.openAttempts - 1)
        guard !isOutdated(refusal, of: sender) else { return }
        shrinkWindow()
        if retryAt == nil || sequence < takenBelow { takenBelow = refusal == .busy && sender == leader ? sequence : 0 }
        switch refusal {
        case .busy, .diskFull:
            if refusal == .diskFull { wasDiskFull = true }
            if write.completion != nil, write.openAttempts == 0 {
                writes.remove(sequence)?.completion?(.failed(refusal == .busy ? failures.leaderBusy : failures.diskFull))
            }
            // The leader also refuses the later commands of this run, since they build on the one that it did not take.
            retryLater()
        case .notLeader(let hint): follow(hint.map(NodeID.init(rawValue:)))
        }
    }

    private func queryRefused(_ token: UInt64, _ refusal: Refusal) {
        guard queries[token] != nil else { return }
        switch refusal {
        case .busy: queries.remove(token)?.completion(.failed(failures.leaderBusy))
        case .diskFull: queries.remove(token)?.completion(.failed(failures.diskFull))
        case .notLeader(let hint):
            let hint = hint.map(NodeID.init(rawValue:))
            // The node asked before refuses this query, but the client has already sent it to the leader that the hint names.
            if isNotMember, let hint, hint == leader { return }
            queries[token]?.isSent = false
            follow(hint)
        }
    }

    /// The session has expired, or never existed. Nothing tells which writes were applied before that. But if `sequence` has no other open
    /// attempt, all writes sent after it also come after it in the log, and are refused there too.
    private func sessionLost(at sequence: UInt64) {
        let numbers = writes.numbers
        let isOnlyAttempt = writes[sequence].map { $0.openAttempts <= 1 } ?? false
        var failed: [Completion] = []
        var retries: [PendingWrite] = []
        for number in numbers {
            guard let write = writes.remove(number) else { continue }
            if write.isOpening { continue }
            if number >= sequence, isOnlyAttempt { write.openAttempts = 0 }
            if write.openAttempts > 0 {
                if let completion = write.completion { failed.append(completion) }
            } else if write.completion != nil {
                retries.append(write)
            }
        }
        session = nil
        isOpen = false
        writes = PendingRing()
        if !retries.isEmpty {
            openSessionIfNeeded()
            for write in retries { _ = writes.append(write) }
            sendRun()
        }
        if lastLoggedQuery > 0 {
            lastLoggedQuery = writes.next - 1
            for token in queries.numbers { sendQuery(token) }
        }
        for completion in failed { completion(.failed(failures.indeterminate)) }
    }

    // MARK: Leader changes, retries and deadlines

    /// While this node's replica is not a member, a run may go to the wrong node, which refuses each of its commands. The first refusal
    /// redirects the client to the leader. The others must not redirect it again: the run would go back and forth forever, and into the log
    /// each time.
    private func follow(_ hint: NodeID?) {
        if isNotMember, let hint, hint != node { switchLeader(to: hint) } else { retryLater() }
    }

    private func retryLater() {
        guard retryAt == nil else { return }
        retryAt = timing.now + Self.retryDelay
        timing.requestIteration()
    }

    /// The next moment at which `tick` has something to do.
    var deadline: Instant {
        var deadline = min(retryAt ?? .distantFuture, firstExpiry, deferred.deadline, lockedQueries.until)
        // Includes only what `tick` acts on: a deadline that stays in the past would wake the event loop endlessly.
        if retryAt == nil { deadline = min(deadline, overdueAt) }
        return min(deadline, keepAliveAt)
    }

    /// When the answer to the oldest write or query that was sent is overdue.
    private var overdueAt: Instant {
        guard leader != nil else { return .distantFuture }
        // A second copy of a long write would only slow the first one down.
        let write = writes[writes.base].flatMap {
            $0.openAttempts > 0 ? $0.sentAt + resendDelay * Int64(1 + $0.byteCount / Settings.longEntryBytes) : nil
        }
        let query = queries[queries.base].flatMap { $0.isSent ? $0.sentAt + resendDelay : nil }
        return min(write ?? .distantFuture, query ?? .distantFuture)
    }

    /// Deadlines ascend with the numbers, except for the session's own commands, which have none.
    private var firstExpiry: Instant {
        min(
            firstWaiting.flatMap { writes[$0]?.deadline } ?? .distantFuture,
            queries[queries.base]?.deadline ?? .distantFuture)
    }

    private var firstWaiting: UInt64? {
        var number = writes.base
        while number < writes.next {
            if let write = writes[number], write.deadline != .distantFuture { return number }
            number += 1
        }
        return nil
    }

    func tick() {
        let now = timing.now
        expire(now)
        releaseQueries()
        if now >= deferred.deadline { askForDeferred() }
        if now >= lockedQueries.until {
            for pending in exchange(&lockedQueries, with: ([], .distantFuture)).all {
                query(pending.query, firstDeadline: pending.firstDeadline ?? pending.deadline, completion: pending.completion)
            }
        }
        if let retryAt, now >= retryAt {
            if exchange(&wasDiskFull, with: false) { refuseWritesThatNeedRoom() }
            let before = leader
            if isNotMember { leader = lastLeader.flatMap { now < $0.until ? $0.node : nil } ?? nextPeer }
            resendAll(exceptBelow: leader == before ? takenBelow : 0)
        } else if retryAt == nil, now >= overdueAt {
            shrinkWindow()
            if isNotMember { leader = nextPeer }
            resendAll()
        }
        if now >= keepAliveAt {
            _ = writes.append(PendingWrite(mutation: .keepSession, deadline: .distantFuture, completion: nil))
            sendRun()
        }
    }

    /// The leader would refuse them one by one, each at the cost of a retry. A procedure may turn out to need no room.
    private func refuseWritesThatNeedRoom() {
        for number in writes.numbers {
            guard let write = writes[number], write.openAttempts == 0, write.procedure == nil, write.mutation.needsRoom else { continue }
            writes.remove(number)?.completion?(.failed(failures.diskFull))
        }
    }

    private var nextPeer: NodeID? {
        guard let leader, let index = peers.firstIndex(of: leader) else { return peers.first }
        return peers[(index + 1) % peers.count]
    }

    private func expire(_ now: Instant) {
        let waited = "\(Int(requestTimeout.milliseconds)) ms"
        while let number = firstWaiting, let write = writes[number], write.deadline <= now {
            _ = writes.remove(number)
            let failure: ServiceFailure =
                write.openAttempts > 0
                ? failures.indeterminate
                : .unavailable("no leader of shard \(failures.shardName) could be reached within \(waited): nothing happened")
            write.completion?(.failed(failure))
        }
        while let query = queries[queries.base], query.deadline <= now {
            _ = queries.remove(queries.base)
            query.completion(.failed(.unavailable("no leader of shard \(failures.shardName) answered within \(waited)")))
        }
    }
}
