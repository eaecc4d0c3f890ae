import DecreeCommands
import DecreePaxos
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeScripting
import DecreeShardState
import DequeModule
import Synchronization

/// Keeps the order of one connection's pipeline without waiting between its commands (docs/internals/pipelines.md). Reads and procedures
/// that stand among writes travel in the writes' session, and each names the one before it.
///
/// The way of a command depends on what follows it. So it is held until a write comes, or until the input has no more requests.
final class PipelineOrder {
    /// This many neighbouring reads share an entry. If more end a pipeline, they wait for its writes, and need no entry.
    private static let readsOfEntryMax: Int = 8
    /// Every replica computes the answers of a log's entries, and holds them until its batch ends.
    private static let loggedBytesMax: Int = 8 << 20

    private unowned let handler: ClientHandler
    // Each with the sequence of its reply. All count as under way in the connection's flow.
    private var reads: [(query: Query, sequence: Int)] = []
    private var procedures: [(procedure: Procedure, sequence: Int)] = []
    private var publications: Deque<(publication: Publication, sequence: Int)> = []
    /// A command across shards and its later neighbours. They wait until all earlier commands are answered.
    private var crossShard: [PipelinedCommand] = []
    /// A command across shards is held, or may be under way.
    private var hasCrossShard: Bool = false

    /// It has needed another shard, and runs again once all earlier commands are answered.
    private var needsOtherShard: (procedure: Procedure, sequence: Int)?
    /// That of the last command that has concerned a shard.
    var lastSequence: Int = 0
    /// Those that are under way.
    private var loggedReadCount: Int = 0
    /// Of the replies to reads and procedures. A new connection may have 32 of them among its writes.
    var estimate: ReplyEstimate = ReplyEstimate(valueBytesMax: 256 << 10)

    init(_ handler: ClientHandler) { self.handler = handler }

    private var service: any CommandService { handler.gateway.service }

    private var connection: ConnectionID { handler.client?.connection ?? .node }

    /// Whether writes are under way, or will be once the held procedures are sent.
    private var hasWrites: Bool {
        handler.flow.underway > 0
            && (handler.flow.kind == .mutation || handler.flow.kind == .procedure && handler.flow.underway == procedures.count)
    }

    /// Whether a command of another kind may go along with the writes. Otherwise it waits for them, which slows its client down.
    var takesOthers: Bool {
        let others = reads.count + loggedReadCount + handler.flow.procedureCount
        return hasWrites && others * estimate.bytes < Self.loggedBytesMax
    }

    /// A script or a transaction publishes when it is answered, which would be before the held messages.
    var holdsPublications: Bool { !publications.isEmpty }

    /// Whether a read of these keys goes through the log, behind the writes.
    func logsRead(of keys: @autoclosure () -> [Key]) -> Bool {
        guard takesOthers else { return false }
        let keys = keys()
        // Without a table, a large answer would have to fit into a message, and could get lost.
        guard let first = keys.first, keepsOrder(first), service.hasTable(for: first) else { return false }
        return service.placement(of: keys) == .oneShard
    }

    /// Below feature level 3, a procedure that meets a conflict is sent again behind later commands.
    func keepsOrder(_ key: Key?) -> Bool { service.featureLevel(of: key) >= FeatureLevel.v3.rawValue }

    /// Call this before a command of the kind `mutation` begins.
    func willJoinWrites() {
        guard !procedures.isEmpty, hasWrites else { return }
        handler.flow.kind = .mutation
        for (procedure, sequence) in exchange(&procedures, with: []) { send(procedure, at: .amongCommands, sequence) }
    }

    /// Call this before a write is sent.
    func willWrite() {
        var rest = exchange(&reads, with: [])[...]
        while let first = rest.first?.query.keys.all.first {
            let group = rest.prefix(Self.readsOfEntryMax).prefix { service.placement(of: [first] + $0.query.keys.all) == .oneShard }
            // The map may have changed since the first read was taken. It then gets its error from the service.
            let sent = Array(group.isEmpty ? rest.prefix(1) : group)
            rest = rest.dropFirst(sent.count)
            log(sent)
        }
    }

    func hold(_ query: Query, _ sequence: Int) { reads.append((query, sequence)) }

    /// The message goes out once all earlier commands are answered. Later writes do not wait for that.
    func hold(_ publication: Publication, _ sequence: Int) { publications.append((publication, sequence)) }

    /// Sends a read or a write that has begun in the connection's flow, or holds it behind a command across shards.
    func execute(_ request: ServiceRequest, _ sequence: Int, completion: @escaping (ServiceReply) -> Void) {
        let kind: ClientFlow.Kind = handler.flow.kind
        if handler.flow.underway == 1 { hasCrossShard = false }
        if kind == .crossShard || kind == .query, case .command(let command) = request, hasCrossShard || !service.isPlainRead(command) {
            hasCrossShard = true
            crossShard.append((command, completion))
            handler.routed(sequence, to: nil)
        } else {
            handler.routed(sequence, to: service.execute(request, connection: connection, completion: completion))
        }
    }

    /// Call this also after the connection has closed: a client need not wait for the replies to its writes.
    func releaseCrossShard() {
        guard !crossShard.isEmpty, handler.flow.underway == crossShard.count else { return }
        hasCrossShard = crossShard.contains { !service.isPlainRead($0.command) }
        service.execute(inOrder: exchange(&crossShard, with: []), connection: connection)
    }

    /// The procedure has begun in the connection's flow.
    func take(_ procedure: Procedure, _ sequence: Int) {
        handler.flow.procedureCount += 1
        if !keepsOrder(procedure.keys.first), let older = olderForm(of: procedure) {
            sendProcedures(besides: 1)
            return send(older, at: nil, sequence)
        }
        if handler.flow.kind == .mutation {
            send(procedure, at: .amongCommands, sequence)
        } else if handler.flow.underway == 1, let (outcome, shard) = service.answerInline(procedure) {
            handler.routed(sequence, to: shard)
            Self.finish(.outcome(outcome), of: procedure, sequence, handler)
        } else {
            procedures.append((procedure, sequence))
        }
    }

    /// Nil if a source for each call makes it too large, and a replica of this node can wait for the feature level. A new shard gets that in a moment.
    private func olderForm(of procedure: Procedure) -> Procedure? {
        let older = procedure.withSourcesInRequests
        let fits = Command.mutation(.procedure(older)).byteCount <= handler.gateway.limits.commandBytesMax
        return fits || service.featureLevel(of: procedure.keys.first) == 0 ? older : nil
    }

    /// Call this when no further request can be taken at the moment.
    func release() {
        releaseCrossShard()
        if !procedures.isEmpty { sendProcedures(besides: 0) }
        if let (procedure, sequence) = needsOtherShard, handler.replies.ring.isFirst(sequence) {
            needsOtherShard = nil
            send(.needsOtherShard(procedure), procedure, sequence)
        }
        while let (publication, sequence) = publications.first, handler.replies.ring.isFirst(sequence) {
            publications.removeFirst()
            handler.flow.completed()
            handler.fill(sequence, .reply(.integer(Int64(handler.gateway.publish(publication)))))
        }
        guard !reads.isEmpty else { return }
        guard handler.flow.underway == reads.count else {
            // Behind logged reads alone they wait. On a busy connection each would otherwise take the next into the log, for ever.
            let followsWrite: Bool = handler.flow.underway > reads.count + loggedReadCount
            return followsWrite && reads.count <= Self.readsOfEntryMax ? willWrite() : ()
        }
        handler.flow.kind = .query
        for (query, sequence) in exchange(&reads, with: []) {
            let shard = service.execute(.command(.query(query)), connection: connection) { [handler] in
                handler.completed(sequence, $0, isQuery: true)
            }
            handler.routed(sequence, to: shard)
        }
    }

    /// `count` procedures that are under way come after the held ones.
    private func sendProcedures(besides count: Int) {
        var isFirst = handler.flow.underway == procedures.count + count
        for (procedure, sequence) in exchange(&procedures, with: []) {
            send(procedure, at: isFirst ? .first : .behindProcedures, sequence)
            isFirst = false
        }
    }

    /// A read has turned out to need a procedure. Later writes of the connection wait for its answer.
    func sendFallback(_ procedure: Procedure, _ sequence: Int) {
        handler.flow.procedureCount += 1
        send(procedure, at: nil, sequence)
    }

    private func send(_ procedure: Procedure, at position: Procedure.Position?, _ sequence: Int) {
        var procedure = procedure
        procedure.position = position
        send(.command(.mutation(.procedure(procedure))), procedure, sequence)
    }

    private func send(_ request: ServiceRequest, _ procedure: Procedure, _ sequence: Int) {
        let (handler, gateway) = (handler, handler.gateway)
        gateway.shared.scriptsUnderway.add(1, ordering: .relaxed)
        let shard = service.execute(request, connection: connection) { reply in
            gateway.shared.scriptsUnderway.subtract(1, ordering: .relaxed)
            Self.finish(reply, of: procedure, sequence, handler)
        }
        handler.routed(sequence, to: shard)
    }

    private static func finish(_ reply: ServiceReply, of procedure: Procedure, _ sequence: Int, _ handler: ClientHandler) {
        if handler.gateway.service.shardCount > 1, case .outcome = reply {
            handler.gateway.localScripts.record(procedure, isLocal: reply != .needsOtherShard)
        }
        guard reply == .needsOtherShard else { return finish(reply, sequence, handler) }
        guard handler.order.lastSequence == sequence else {
            let text: String =
                "the script has needed another shard for the first time, with later commands behind it: nothing happened, send it again"
            return finish(.failed(.unavailable(text)), sequence, handler)
        }
        handler.order.needsOtherShard = (procedure, sequence)
        handler.flow.kind = .alone
        handler.scheduleProcessing()
    }

    private static func finish(_ reply: ServiceReply, _ sequence: Int, _ handler: ClientHandler) {
        handler.flow.procedureCount -= 1
        guard case .outcome(.value(let bytes?)) = reply, let answer = try? ProcedureReply(bytes: bytes) else {
            if case .failed = reply, let client = handler.client { handler.gateway.scriptHasFailed(client) }
            _ = handler.transactions.completesTransaction(sequence, with: nil)
            return handler.completed(sequence, reply, isQuery: false)
        }
        if let reads = answer.reads { handler.replies.ring.waitingSlot(sequence)?.tracked?.scriptKeys = reads.keys }
        let wasHolding: Bool = handler.replies.holdPushes()
        defer { if !wasHolding { handler.replies.releasePushes() } }
        for publication in answer.publications { _ = handler.gateway.publish(publication) }
        handler.order.estimate.observe(answer.reply.count)
        if handler.transactions.completesTransaction(sequence, with: answer.reply) { return }
        handler.flow.completed()
        handler.answered(sequence, .reply(.written(answer.reply)), answer.reply.count, isQuery: false)
    }

    private func log(_ reads: [(query: Query, sequence: Int)]) {
        let transaction = Transaction(conditions: [], commands: reads.map { .query($0.query) })
        loggedReadCount += reads.count
        let shard = service.execute(.command(.mutation(.transaction(transaction))), connection: connection) { [handler] reply in
            handler.order.loggedReadCount -= reads.count
            for (index, read) in reads.enumerated() {
                var own = reply.ofLoggedRead
                if case .outcome(.transaction(let outcomes?)) = reply, index < outcomes.count { own = .outcome(outcomes[index]) }
                handler.completed(read.sequence, own, isQuery: true)
            }
        }
        for read in reads { handler.routed(read.sequence, to: shard) }
    }
}
