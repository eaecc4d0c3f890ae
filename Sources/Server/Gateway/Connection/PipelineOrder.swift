import DecreeInvariants
import DecreeReplica
import DecreeRouting
import DecreeShardState
import DequeModule

/// Keeps the order of one connection's pipeline without waiting between its commands (docs/internals/pipelines.md). Reads and procedures
/// that stand among writes are sent in the same session as the writes, where each command names the one before it. Such a read goes through
/// the log, and is called a logged read.
///
/// How a read or a procedure is sent depends on what follows it. So it is held until a write comes, or until the input has no more
/// requests. This is a plain value: it is told of commands and answers, and returns the `Step`s that `CommandSender` carries out.
package struct PipelineOrder {
    /// How a command is ordered in a pipeline. Consecutive commands of one kind are in flight together. A command of another kind waits for
    /// all of them.
    package enum Kind {
        case query
        /// A write, or a command that goes through the log to keep its order with writes.
        case mutation
        /// A script, or a transaction with scripts, in a pipeline that has nothing else.
        case procedure
        /// A write of several shards, without scripts. Consecutive ones are passed to the service together.
        case crossShard
        /// `SCAN`, `DBSIZE` or `RANDOMKEY`, where a read of named keys could overtake it.
        case keyspace
        /// Waits for all earlier commands, and all later ones wait for it.
        case alone
    }

    /// A query, and the sequence number of its reply.
    typealias Read = (query: Query, sequence: Int)

    enum Step {
        case sendReadsThroughLog([Read])
        case sendPlainReads([Read])
        case run(PendingScript, at: Procedure.Position?)
        case tryAsRead(PendingScript)
        case answer(PendingScript, ServiceReply)
        case runAcrossShards(PendingScript)
        case publish(Publication, sequence: Int)
    }

    /// Up to this many consecutive reads share one log entry. If a pipeline ends with more, they wait for its writes instead, and then need
    /// no entry.
    static let readsPerEntryMax: Int = 8
    /// Limits the estimated size of the answers to a connection's logged reads and procedures. Every replica computes the answers of log
    /// entries, and holds them in memory until its batch ends.
    private static let loggedBytesMax: Int = 8 << 20
    /// How many procedures one connection may have in flight. A leader runs them one after the other, so more would keep other clients'
    /// scripts waiting for too long.
    private static let proceduresMax: Int = 96
    /// A command that has not read on this connection lately may use the read credit only while that is at most this. Small replies to
    /// `GET` say nothing about the size of those to `LRANGE`.
    private static let inheritedCreditMax = 12

    private(set) var currentKind: Kind = .query
    /// How many commands have begun and are not answered, including those that are held here.
    package private(set) var inFlightCount: Int = 0
    private var procedureCount: Int = 0
    /// How many of the procedures need a log entry. While there is one, the other procedures go through the log too, to keep their order.
    private var loggedProcedureCount = 0
    private var loggedReadCount: Int = 0
    /// The reply sequence of the last command that has begun.
    private var lastSequence: Int = 0
    /// The estimated size of a reply to a read or a procedure. Its initial value lets a new connection have about 32 of them among its
    /// writes (`loggedBytesMax`).
    var replyEstimate = ReplyEstimate(valueBytesMax: 256 << 10)
    /// How many more reads may go through the log if this node has no table of the shard. Their answers come from the leader on the stream
    /// that carries the outcomes of all writes, so a pipeline has to earn this credit with small replies.
    private var remoteReadCredit: Int = 1
    /// The commands that have read since the last large reply, as one bit for each command ordinal modulo 64.
    private var recentReadCommandBits: UInt64 = 0

    private var heldReads: [Read] = []
    private var heldScripts: Deque<PendingScript> = []
    /// The scripts that have been sent as reads, in the hope that they write nothing. In the pipeline they come before `heldScripts`.
    private var scriptsSentAsReads: Deque<PendingScript> = []
    private var heldPublications: Deque<(publication: Publication, sequence: Int)> = []
    /// A command across shards, and the commands that follow it. They are held until all earlier commands are answered.
    private var heldCrossShardCommands: [PipelinedCommand] = []
    /// Whether a command across shards is held or may be in flight.
    private var hasCrossShard: Bool = false
    /// A script that has turned out to need keys of another shard. It runs again, across shards, once all earlier commands are answered.
    private var scriptNeedingOtherShard: PendingScript?

    package init() {}

    var isAtProcedureLimit: Bool { procedureCount >= Self.proceduresMax }

    /// Whether writes are in flight, or will be once the held procedures are sent.
    private var hasWrites: Bool {
        inFlightCount > 0 && (currentKind == .mutation || currentKind == .procedure && inFlightCount == heldScripts.count)
    }

    /// Whether a read or a procedure may be sent along with the writes. Otherwise it waits for their answers, which slows its client down.
    var allowsOthersAmongWrites: Bool {
        hasWrites && (heldReads.count + loggedReadCount + procedureCount) * replyEstimate.bytes < Self.loggedBytesMax
    }

    /// Whether a real write is in flight, and not only logged reads and procedures. Behind logged reads alone, a read waits: on a busy
    /// connection each would otherwise draw the next into the log, for ever.
    var hasPlainWrites: Bool { currentKind == .mutation && inFlightCount > heldReads.count + loggedReadCount + procedureCount }

    /// Whether a `PUBLISH` is held. A later script or transaction then has to wait: it publishes when it is answered, and so would overtake
    /// the held messages.
    var holdsPublications: Bool { !heldPublications.isEmpty }

    func hasReadCredit(for ordinal: Int) -> Bool {
        remoteReadCredit > 0 && (remoteReadCredit <= Self.inheritedCreditMax || recentReadCommandBits & (1 &<< UInt64(ordinal)) != 0)
    }

    /// Whether a command of this kind need not wait for those in flight.
    func admits(_ next: Kind) -> Bool { inFlightCount == 0 || next == currentKind && next != .alone || next == .mutation && hasWrites }

    // MARK: Events

    /// Counts a command as in flight. Returns false instead if it has to wait for earlier commands.
    package mutating func begin(_ next: Kind, sequence: Int) -> Bool {
        guard admits(next) else { return false }
        if inFlightCount == 0 { hasCrossShard = false }
        currentKind = next
        inFlightCount += 1
        lastSequence = sequence
        return true
    }

    package mutating func commandCompleted() {
        invariant(inFlightCount > 0, "a command is answered once")
        inFlightCount -= 1
    }

    mutating func scriptBegan(_ script: PendingScript) {
        procedureCount += 1
        if script.state == .needsLogEntry { loggedProcedureCount += 1 }
    }

    mutating func scriptEnded(_ script: PendingScript) {
        procedureCount -= 1
        if script.state == .needsLogEntry { loggedProcedureCount -= 1 }
        invariant(0 <= loggedProcedureCount && loggedProcedureCount <= procedureCount, "a script ends once")
    }

    /// Records the result of a script that was sent as a read. `reply` is nil if the script has turned out to need a log entry.
    mutating func readEnded(_ script: PendingScript, with reply: ServiceReply?) {
        guard script.state == .probablyReadOnly else { return }
        if let reply { script.state = .answeredAsRead(reply) } else { recallScriptsSentAsReads() }
    }

    /// Takes back all scripts that were sent as reads, to send them through the log, where they keep their order with a script that writes.
    /// A read has no effect, so their answers can be ignored.
    private mutating func recallScriptsSentAsReads() {
        while let script = scriptsSentAsReads.popLast() {
            script.state = .needsLogEntry
            loggedProcedureCount += 1
            heldScripts.prepend(script)
        }
    }

    mutating func readBegan(ordinal: Int) { recentReadCommandBits |= 1 &<< UInt64(ordinal) }

    mutating func spendReadCredit() { remoteReadCredit = max(remoteReadCredit - 1, 0) }
    mutating func loggedReadsEnded(count: Int) {
        loggedReadCount -= count
        invariant(loggedReadCount >= 0, "a logged read ends once")
    }

    mutating func inputEnded() { if inFlightCount == 0 { remoteReadCredit = 1 } }

    mutating func readEnded(byteCount: Int) {
        replyEstimate.observe(byteCount)
        remoteReadCredit = byteCount > 64 << 10 ? 0 : min(remoteReadCredit + 4, 256)
        if remoteReadCredit == 0 { recentReadCommandBits = 0 }
    }

    mutating func hold(_ query: Query) {
        heldReads.append((query, lastSequence))
        spendReadCredit()
    }

    mutating func hold(_ script: PendingScript) { heldScripts.append(script) }

    /// Holds a `PUBLISH` until all earlier commands are answered. Later writes do not wait for it.
    mutating func hold(_ publication: Publication) { heldPublications.append((publication, lastSequence)) }

    /// Holds a command that spans shards, or follows one that does. Returns false for any other command.
    mutating func holdIfCrossShard(_ command: PipelinedCommand, isPlainRead: (Command) -> Bool) -> Bool {
        guard currentKind == .crossShard || currentKind == .query, hasCrossShard || !isPlainRead(command.command) else { return false }
        hasCrossShard = true
        heldCrossShardCommands.append(command)
        return true
    }

    /// Holds a script that has turned out to need another shard, to run it again. Returns false if later commands have begun, since the
    /// second run would then come after them.
    mutating func hold(strayed script: PendingScript) -> Bool {
        guard script.sequence == lastSequence else { return false }
        scriptNeedingOtherShard = script
        currentKind = .alone
        return true
    }

    // MARK: Steps

    mutating func takeScriptStep() -> Step? {
        guard procedureCount > 0 else { return nil }
        if case .answeredAsRead(let reply)? = scriptsSentAsReads.first?.state { return .answer(scriptsSentAsReads.removeFirst(), reply) }
        if currentKind == .mutation || loggedProcedureCount > 0 {
            recallScriptsSentAsReads()
            let position: Procedure.Position = currentKind == .mutation ? .amongCommands : .amongProcedures
            return heldScripts.popFirst().map { .run($0, at: position) }
        }
        // The held scripts are tried as reads. Like other reads, they wait until the scripts that went through the log are answered.
        guard procedureCount == scriptsSentAsReads.count + heldScripts.count, let script = heldScripts.popFirst() else { return nil }
        scriptsSentAsReads.append(script)
        return .tryAsRead(script)
    }

    /// Returns what has to be sent before the next write, one step with each call.
    mutating func takeStepBeforeWrite() -> Step? {
        if let step = takeScriptStep() { return step }
        guard !heldReads.isEmpty else { return nil }
        loggedReadCount += heldReads.count
        return .sendReadsThroughLog(exchange(&heldReads, with: []))
    }

    /// Returns the next step for the held commands when no further request can be taken, or nil if they have to wait. `firstOwed` is the
    /// sequence number of the oldest reply that has not been written.
    mutating func takeStep(firstOwed: Int) -> Step? {
        if scriptNeedingOtherShard?.sequence == firstOwed { return scriptNeedingOtherShard.take().map(Step.runAcrossShards) }
        if heldPublications.first?.sequence == firstOwed {
            return .publish(heldPublications.removeFirst().publication, sequence: firstOwed)
        }
        guard !heldReads.isEmpty else { return nil }
        guard inFlightCount == heldReads.count else {
            let followsWrite: Bool = inFlightCount > heldReads.count + loggedReadCount
            return followsWrite && heldReads.count <= Self.readsPerEntryMax ? takeStepBeforeWrite() : nil
        }
        currentKind = .query
        return .sendPlainReads(exchange(&heldReads, with: []))
    }

    /// Returns the held commands across shards, once all earlier ones are answered.
    mutating func takeCrossShard(isPlainRead: (Command) -> Bool) -> [PipelinedCommand]? {
        guard !heldCrossShardCommands.isEmpty, inFlightCount == heldCrossShardCommands.count else { return nil }
        hasCrossShard = heldCrossShardCommands.contains { !isPlainRead($0.command) }
        return exchange(&heldCrossShardCommands, with: [])
    }
}
