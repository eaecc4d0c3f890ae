import DecreeInvariants
import DecreeReplica
import DecreeRouting
import DecreeShardState
import DequeModule

/// Keeps the order of one connection's pipeline without waiting between its commands (docs/internals/pipelines.md). Reads and procedures
/// that stand among writes travel in the writes' session, and each names the one before it.
///
/// The way of a command depends on what follows it. So it is held until a write comes, or until the input has no more requests. This is a
/// plain value: it is told of commands and answers, and returns the `Step`s that `CommandSender` carries out.
package struct PipelineOrder {
    /// Neighbouring commands of one kind are under way together. One of another kind waits for all of them.
    package enum Kind {
        case query
        /// A write, or a command that goes through the log to keep its order with writes.
        case mutation
        /// A script, or a transaction with scripts, in a pipeline that has nothing else.
        case procedure
        /// A write of several shards, without scripts. Neighbours are handed over together.
        case crossShard
        /// `SCAN`, `DBSIZE` or `RANDOMKEY`, where a read of named keys could overtake it.
        case keyspace
        /// Waits for all earlier commands, and all later ones wait for it.
        case alone
    }

    /// A query, and the sequence of its reply.
    typealias Read = (query: Query, sequence: Int)

    enum Step {
        case log([Read])
        case read([Read])
        case run(PendingScript, at: Procedure.Position?)
        case tryAsRead(PendingScript)
        case answer(PendingScript, ServiceReply)
        case runAcrossShards(PendingScript)
        case publish(Publication, sequence: Int)
    }

    /// This many neighbouring reads share an entry. If more end a pipeline, they wait for its writes, and need no entry.
    static let readsOfEntryMax: Int = 8
    /// Every replica computes the answers of a log's entries, and holds them until its batch ends.
    private static let loggedBytesMax: Int = 8 << 20
    /// A leader runs scripts one after the other. More of one client would keep those of others waiting for too long.
    private static let proceduresMax: Int = 96
    /// Small replies to `GET` say nothing about `LRANGE`, so another command does not inherit more credit than this.
    private static let inheritedCreditMax = 12

    private(set) var kind: Kind = .query
    /// The commands that have begun and are not answered. The held ones are among them.
    package private(set) var inFlight: Int = 0
    private var procedureCount: Int = 0
    /// How many of the procedures need an entry. They take their neighbours into the log.
    private var writerCount = 0
    private var loggedReadCount: Int = 0
    /// The reply sequence of the last command that has begun.
    private var lastSequence: Int = 0
    /// The size of the replies to reads and procedures. A new connection may have 32 of them among its writes.
    var estimate = ReplyEstimate(valueBytesMax: 256 << 10)
    /// How many more reads may enter the log at a node without a table. Their answers share a stream with the outcomes of all writes, so a
    /// pipeline earns this by small replies.
    private var remoteReadCredit: Int = 1
    /// A bit for each command that has read since the last large reply.
    private var readCommands: UInt64 = 0

    private var reads: [Read] = []
    private var scripts: Deque<PendingScript> = []
    /// The scripts that are in flight as reads. They come before the held ones.
    private var tried: Deque<PendingScript> = []
    private var publications: Deque<(publication: Publication, sequence: Int)> = []
    /// A command across shards and its later neighbours. They wait until all earlier commands are answered.
    private var crossShard: [PipelinedCommand] = []
    /// A command across shards is held, or may be in flight.
    private var hasCrossShard: Bool = false
    /// A script that has needed another shard. It runs again once all earlier commands are answered.
    private var strayed: PendingScript?

    package init() {}

    var isFull: Bool { procedureCount >= Self.proceduresMax }

    /// Whether writes are in flight, or will be once the held procedures are sent.
    private var hasWrites: Bool { inFlight > 0 && (kind == .mutation || kind == .procedure && inFlight == scripts.count) }

    /// Whether a command of another kind may go along with the writes. Otherwise it waits for them, which slows its client down.
    var takesOthers: Bool { hasWrites && (reads.count + loggedReadCount + procedureCount) * estimate.bytes < Self.loggedBytesMax }

    /// Behind logged reads alone, a read waits. On a busy connection each would otherwise take the next into the log, for ever.
    var hasPlainWrites: Bool { kind == .mutation && inFlight > reads.count + loggedReadCount + procedureCount }

    /// A script or a transaction publishes when it is answered, which would be before the held messages.
    var holdsPublications: Bool { !publications.isEmpty }

    func hasReadCredit(for ordinal: Int) -> Bool {
        remoteReadCredit > 0 && (remoteReadCredit <= Self.inheritedCreditMax || readCommands & (1 &<< UInt64(ordinal)) != 0)
    }

    /// Whether a command of this kind need not wait for those in flight.
    func admits(_ next: Kind) -> Bool { inFlight == 0 || next == kind && next != .alone || next == .mutation && hasWrites }

    // MARK: Events

    /// Returns false if the command has to wait.
    package mutating func begin(_ next: Kind, sequence: Int) -> Bool {
        guard admits(next) else { return false }
        if inFlight == 0 { hasCrossShard = false }
        kind = next
        inFlight += 1
        lastSequence = sequence
        return true
    }

    package mutating func completed() {
        invariant(inFlight > 0, "a command is answered once")
        inFlight -= 1
    }

    mutating func began(_ script: PendingScript) {
        procedureCount += 1
        if script.state == .needsEntry { writerCount += 1 }
    }

    mutating func ended(_ script: PendingScript) {
        procedureCount -= 1
        if script.state == .needsEntry { writerCount -= 1 }
        invariant(0 <= writerCount && writerCount <= procedureCount, "a script ends once")
    }

    /// `reply` is nil if the script has turned out to need an entry.
    mutating func readEnded(_ script: PendingScript, with reply: ServiceReply?) {
        guard script.state == .probablyReads else { return }
        if let reply { script.state = .hasRead(reply) } else { recallTried() }
    }

    /// A read has no effect, so its answer can be ignored. In the session, the scripts keep their order with the one that writes.
    private mutating func recallTried() {
        while let script = tried.popLast() {
            script.state = .needsEntry
            writerCount += 1
            scripts.prepend(script)
        }
    }

    mutating func readBegan(ordinal: Int) { readCommands |= 1 &<< UInt64(ordinal) }

    mutating func spendReadCredit() { remoteReadCredit = max(remoteReadCredit - 1, 0) }
    mutating func loggedReadsEnded(count: Int) { loggedReadCount -= count }
    mutating func inputEnded() { if inFlight == 0 { remoteReadCredit = 1 } }

    mutating func readEnded(byteCount: Int) {
        estimate.observe(byteCount)
        remoteReadCredit = byteCount > 64 << 10 ? 0 : min(remoteReadCredit + 4, 256)
        if remoteReadCredit == 0 { readCommands = 0 }
    }

    mutating func hold(_ query: Query) {
        reads.append((query, lastSequence))
        spendReadCredit()
    }

    mutating func hold(_ script: PendingScript) { scripts.append(script) }

    /// The message goes out once all earlier commands are answered. Later writes do not wait for that.
    mutating func hold(_ publication: Publication) { publications.append((publication, lastSequence)) }

    /// Returns false if the command neither spans shards nor follows one that does.
    mutating func holdIfCrossShard(_ command: PipelinedCommand, isPlainRead: (Command) -> Bool) -> Bool {
        guard kind == .crossShard || kind == .query, hasCrossShard || !isPlainRead(command.command) else { return false }
        hasCrossShard = true
        crossShard.append(command)
        return true
    }

    /// Returns false if later commands have begun, so that a second run would come after them.
    mutating func hold(strayed script: PendingScript) -> Bool {
        guard script.sequence == lastSequence else { return false }
        strayed = script
        kind = .alone
        return true
    }

    // MARK: Steps

    mutating func takeScriptStep() -> Step? {
        guard procedureCount > 0 else { return nil }
        if case .hasRead(let reply)? = tried.first?.state { return .answer(tried.removeFirst(), reply) }
        if kind == .mutation || writerCount > 0 {
            recallTried()
            let position: Procedure.Position = kind == .mutation ? .amongCommands : .amongProcedures
            return scripts.popFirst().map { .run($0, at: position) }
        }
        // Like other reads, they wait behind logged reads.
        guard procedureCount == tried.count + scripts.count, let script = scripts.popFirst() else { return nil }
        tried.append(script)
        return .tryAsRead(script)
    }

    /// Returns what has to be sent before the next write, one step with each call.
    mutating func takeStepBeforeWrite() -> Step? {
        if let step = takeScriptStep() { return step }
        guard !reads.isEmpty else { return nil }
        loggedReadCount += reads.count
        return .log(exchange(&reads, with: []))
    }

    /// Returns what is due while no further request can be taken. All replies before `firstOwed` have been written.
    mutating func takeStep(firstOwed: Int) -> Step? {
        if strayed?.sequence == firstOwed { return strayed.take().map(Step.runAcrossShards) }
        if publications.first?.sequence == firstOwed { return .publish(publications.removeFirst().publication, sequence: firstOwed) }
        guard !reads.isEmpty else { return nil }
        guard inFlight == reads.count else {
            let followsWrite: Bool = inFlight > reads.count + loggedReadCount
            return followsWrite && reads.count <= Self.readsOfEntryMax ? takeStepBeforeWrite() : nil
        }
        kind = .query
        return .read(exchange(&reads, with: []))
    }

    /// Returns the held commands across shards, once all earlier ones are answered.
    mutating func takeCrossShard(isPlainRead: (Command) -> Bool) -> [PipelinedCommand]? {
        guard !crossShard.isEmpty, inFlight == crossShard.count else { return nil }
        hasCrossShard = crossShard.contains { !isPlainRead($0.command) }
        return exchange(&crossShard, with: [])
    }
}
