import DecreeInvariants
import DecreeReplica
import DecreeRouting
import DecreeShardState
import DequeModule

/// Keeps one connection's pipelined commands in order, with as little waiting between them as possible (docs/internals/pipelines.md). A
/// shard applies a connection's writes in order, because each write carries the sequence number of the one before it. A read or script
/// between two writes is sent through the Paxos log like a write, so it need not wait for their replies.
///
/// How a read or a script is best sent depends on what follows it. So it is held back until a write follows, or until the input has no more
/// requests. This type does no I/O: it is told of commands and answers, and returns instructions for `CommandSender`.
package struct PipelineOrder {
    /// Classifies commands by what they may overlap with. Consecutive commands of one class can be in flight together. A command of another
    /// class waits until they are all answered.
    package enum OrderingClass {
        case query
        /// A write, or a read or script that is sent through the log to stay in order with the writes around it.
        case mutation
        /// A script, or a transaction that contains scripts, on a connection that has nothing but scripts in flight.
        case procedure
        /// A write to several shards, without scripts. Consecutive ones are handed to the router as one batch.
        case crossShardWrite
        /// A read of the whole keyspace (`SCAN`, `DBSIZE` or `RANDOMKEY`) that a later read of single keys could otherwise overtake.
        case keyspaceWideRead
        /// A command that waits for all earlier commands, and for which all later commands wait.
        case barrier
    }

    /// A query, and the sequence number of its reply.
    typealias HeldRead = (query: Query, sequence: Int)

    enum SenderInstruction {
        case sendReadsThroughLog([HeldRead])
        case sendReadsBypassingLog([HeldRead])
        case sendScriptThroughLog(PendingScript, at: Procedure.PipelineContext?)
        case tryScriptAsReadOnly(PendingScript)
        case deliverScriptReply(PendingScript, ServiceReply)
        case runAcrossShards(PendingScript)
        case publish(Publication, sequence: Int)
    }

    /// The most consecutive reads that are sent in one log entry. If more reads than this follow the pipeline's last write, they are not
    /// sent through the log: they wait until the writes are answered, and then run as ordinary reads.
    static let readsPerLogEntryMax: Int = 8
    /// Limits the estimated total size of the replies to the reads and scripts that one connection sends through the log. The limit is
    /// needed because every replica computes those replies, and keeps them in memory while it applies a batch of entries.
    private static let loggedReplyBytesMax: Int = 8 << 20
    /// How many scripts one connection may have in flight. A leader runs scripts one at a time, so more would keep other clients' scripts
    /// waiting for too long.
    private static let proceduresInFlightMax: Int = 96
    /// The most `loggedReadCredits` at which a read command that this connection has not used lately may still be sent through the log.
    /// More credits than this were earned by other commands, and small `GET` replies say nothing about the size of `LRANGE` replies.
    private static let creditsMaxForUnseenCommand = 12

    private(set) var orderingOfCommandsInFlight: OrderingClass = .query
    /// How many commands have begun and are not answered, including those that are still held back and unsent.
    package private(set) var inFlightCommandCount: Int = 0
    private var inFlightProcedureCount: Int = 0
    /// How many unanswered scripts have to go through the log, because they may write. While there is one, read-only scripts go through the
    /// log too, to stay in order with it.
    private var loggedProcedureCount = 0
    private var inFlightLoggedReadCount: Int = 0
    /// The sequence number of the last command that has begun, which is its position in the connection's order of replies.
    private var lastCommandSequence: Int = 0
    /// The estimated size of a reply to a read or a script. It starts at 256 KiB, so that `loggedReplyBytesMax` lets a new connection
    /// send about 32 reads or scripts between its writes.
    var readReplySizeEstimate = ReplySizeEstimate(valueBytesMax: 256 << 10)
    /// How many more reads the connection may send through the log. It applies only if this node has no copy of the shard. The replies then
    /// come from the leader over the network, where large ones would delay the results of all writes. So small replies add credits, and a
    /// large reply removes them all.
    private var loggedReadCredits: Int = 1
    /// A bitmap of the read commands (`GET`, `LRANGE`, …) that the connection has used since its last large reply. A command's bit is
    /// `statisticsIndex % 64`.
    private var seenReadCommandsBitmap: UInt64 = 0

    private var heldReads: [HeldRead] = []
    private var heldScripts: Deque<PendingScript> = []
    /// The scripts that were sent as reads, bypassing the log, because they probably write nothing. In the pipeline they come before
    /// `heldScripts`.
    private var scriptsSentAsReads: Deque<PendingScript> = []
    private var heldPublications: Deque<(publication: Publication, sequence: Int)> = []
    /// A command that spans shards, and the commands that follow it. They are held back until all earlier commands are answered.
    private var heldCrossShardCommands: [PipelinedCommand] = []
    /// Whether a command that spans shards is held back, or might still be in flight. Later commands are then held back behind it.
    private var isBehindCrossShardCommand: Bool = false
    /// A script that has turned out to need keys of another shard. It runs again, across shards, once all earlier commands are answered.
    private var scriptToRetryAcrossShards: PendingScript?

    package init() {}

    var isAtProcedureLimit: Bool { inFlightProcedureCount >= Self.proceduresInFlightMax }

    /// Whether a write can start now and stay in order with the unanswered commands. That is so if they all go through the log, or are all
    /// scripts that have not been sent yet.
    private var canPipelineWrite: Bool {
        inFlightCommandCount > 0
            && (orderingOfCommandsInFlight == .mutation
                || orderingOfCommandsInFlight == .procedure && inFlightCommandCount == heldScripts.count)
    }

    /// Whether one more read or script may be sent through the log between the writes in flight. If not, it waits for their replies, which
    /// slows down a client with large replies.
    var mayInterleaveReadsWithWrites: Bool {
        canPipelineWrite
            && (heldReads.count + inFlightLoggedReadCount + inFlightProcedureCount) * readReplySizeEstimate.nextReplyBytes
                < Self.loggedReplyBytesMax
    }

    /// Whether a real write is in flight, as opposed to a read or script that was sent through the log. Only a real write makes a new read
    /// go through the log. Otherwise, on a busy connection, each logged read would force the next read into the log, forever.
    var hasWriteCommandInFlight: Bool {
        orderingOfCommandsInFlight == .mutation
            && inFlightCommandCount > heldReads.count + inFlightLoggedReadCount + inFlightProcedureCount
    }

    /// Whether the script that has just begun may run inline: all commands before it have done so too, and only wait for their rounds.
    var mayRunScriptInline: Bool {
        inFlightCommandCount == scriptsSentAsReads.count + 1 && scriptsSentAsReads.last?.hasRunInline != false
    }

    /// Whether a `PUBLISH` is held back behind earlier writes. A later script or transaction then has to wait, because its own messages
    /// could otherwise be published before that one.
    var hasHeldBackPublish: Bool { !heldPublications.isEmpty }

    func hasLoggedReadCredit(commandOrdinal ordinal: Int) -> Bool {
        loggedReadCredits > 0
            && (loggedReadCredits <= Self.creditsMaxForUnseenCommand || seenReadCommandsBitmap & (1 &<< UInt64(ordinal)) != 0)
    }

    /// Whether a command of this ordering class can start now, without waiting for the commands in flight.
    func canStartWithoutWaiting(_ next: OrderingClass) -> Bool {
        inFlightCommandCount == 0 || next == orderingOfCommandsInFlight && next != .barrier
            || next == .mutation && canPipelineWrite
    }

    // MARK: Recording commands as they begin, are held back and end

    /// Counts a command as in flight. Returns false instead if it has to wait for earlier commands.
    package mutating func tryBeginCommand(_ next: OrderingClass, sequence: Int) -> Bool {
        guard canStartWithoutWaiting(next) else { return false }
        if inFlightCommandCount == 0 { isBehindCrossShardCommand = false }
        orderingOfCommandsInFlight = next
        inFlightCommandCount += 1
        lastCommandSequence = sequence
        return true
    }

    package mutating func commandCompleted() {
        invariant(inFlightCommandCount > 0, "a command is answered once")
        inFlightCommandCount -= 1
    }

    mutating func recordScriptStarted(_ script: PendingScript) {
        inFlightProcedureCount += 1
        if script.state == .needsLogEntry { loggedProcedureCount += 1 }
    }

    mutating func recordScriptFinished(_ script: PendingScript) {
        inFlightProcedureCount -= 1
        if script.state == .needsLogEntry { loggedProcedureCount -= 1 }
        invariant(0 <= loggedProcedureCount && loggedProcedureCount <= inFlightProcedureCount, "a script ends once")
    }

    /// Records a script that has run inline, and whose reply has to wait. From here on it is treated like one that was sent as a read.
    mutating func recordRunInline(_ script: PendingScript) {
        script.hasRunInline = true
        scriptsSentAsReads.append(script)
    }

    /// Records the result of a script that was sent as a read, bypassing the log. `reply` is nil if that attempt has failed, for example
    /// because the script writes. The script is then sent again through the log.
    mutating func readOnlyAttemptEnded(_ script: PendingScript, with reply: ServiceReply?) {
        guard script.state == .probablyReadOnly else { return }
        if let reply { script.state = .answeredAsReadOnly(reply) } else { requeueReadOnlyScriptsForLog() }
    }

    /// Takes the scripts that were sent as reads, and queues them to be resent through the log. This keeps them in order with a script that
    /// writes. Running them twice is safe: their first attempts wrote nothing, and those answers are ignored.
    private mutating func requeueReadOnlyScriptsForLog() {
        while let script = scriptsSentAsReads.popLast() {
            script.state = .needsLogEntry
            loggedProcedureCount += 1
            heldScripts.prepend(script)
        }
    }

    mutating func markReadCommandSeen(commandOrdinal ordinal: Int) { seenReadCommandsBitmap |= 1 &<< UInt64(ordinal) }

    mutating func spendLoggedReadCredit() { loggedReadCredits = max(loggedReadCredits - 1, 0) }
    mutating func loggedReadsCompleted(count: Int) {
        inFlightLoggedReadCount -= count
        invariant(inFlightLoggedReadCount >= 0, "a logged read ends once")
    }

    mutating func resetReadCreditsIfIdle() { if inFlightCommandCount == 0 { loggedReadCredits = 1 } }

    mutating func recordReadReplySize(byteCount: Int) {
        readReplySizeEstimate.recordReplySize(byteCount)
        loggedReadCredits = byteCount > 64 << 10 ? 0 : min(loggedReadCredits + 4, 256)
        if loggedReadCredits == 0 { seenReadCommandsBitmap = 0 }
    }

    mutating func holdBack(_ query: Query) {
        heldReads.append((query, lastCommandSequence))
        spendLoggedReadCredit()
    }

    mutating func holdBack(_ script: PendingScript) { heldScripts.append(script) }

    /// Holds a `PUBLISH` until all earlier commands are answered. Later writes do not wait for it.
    mutating func holdBack(_ publication: Publication) { heldPublications.append((publication, lastCommandSequence)) }

    /// Holds back a command that spans shards, or follows one that does, until the earlier commands are answered. Returns false, and does
    /// nothing, for any other command.
    mutating func holdBackIfCrossShard(_ command: PipelinedCommand, isPlainRead: (Command) -> Bool) -> Bool {
        guard orderingOfCommandsInFlight == .crossShardWrite || orderingOfCommandsInFlight == .query,
            isBehindCrossShardCommand || !isPlainRead(command.command)
        else { return false }
        isBehindCrossShardCommand = true
        heldCrossShardCommands.append(command)
        return true
    }

    /// Holds back a script that has turned out to need keys of another shard, so that it is run again across shards. Returns false if later
    /// commands have already begun, since the second run would be out of order with them.
    mutating func tryHoldForCrossShardRetry(script: PendingScript) -> Bool {
        guard script.replySequence == lastCommandSequence else { return false }
        scriptToRetryAcrossShards = script
        orderingOfCommandsInFlight = .barrier
        return true
    }

    // MARK: Releasing held-back commands to `CommandSender`

    mutating func takeNextScriptInstruction() -> SenderInstruction? {
        guard inFlightProcedureCount > 0 else { return nil }
        if case .answeredAsReadOnly(let reply)? = scriptsSentAsReads.first?.state {
            return .deliverScriptReply(scriptsSentAsReads.removeFirst(), reply)
        }
        if orderingOfCommandsInFlight == .mutation || loggedProcedureCount > 0 {
            requeueReadOnlyScriptsForLog()
            let position: Procedure.PipelineContext = orderingOfCommandsInFlight == .mutation ? .amongCommands : .amongProcedures
            return heldScripts.popFirst().map { .sendScriptThroughLog($0, at: position) }
        }
        // No held-back script is known to write, so try the next one as a read. Like any read that bypasses the log, it first waits until
        // the scripts that were sent through the log are answered.
        guard inFlightProcedureCount == scriptsSentAsReads.count + heldScripts.count, let script = heldScripts.popFirst() else {
            return nil
        }
        scriptsSentAsReads.append(script)
        return .tryScriptAsReadOnly(script)
    }

    /// Returns the next instruction to send held-back scripts or reads, or nil if none are left. It is called before a new write, because
    /// they all have to be sent ahead of that write.
    mutating func takeInstructionBeforeWrite() -> SenderInstruction? {
        if let step = takeNextScriptInstruction() { return step }
        guard !heldReads.isEmpty else { return nil }
        inFlightLoggedReadCount += heldReads.count
        return .sendReadsThroughLog(exchange(&heldReads, with: []))
    }

    /// Returns the next instruction for the held-back commands, or nil if they still have to wait. It is called once the connection has
    /// started all requests that it can. `oldestPendingReply` is the sequence number of the oldest reply that the client has not been sent.
    mutating func takeReadyInstruction(oldestPendingReply firstOwed: Int) -> SenderInstruction? {
        if scriptToRetryAcrossShards?.replySequence == firstOwed {
            return scriptToRetryAcrossShards.take().map(SenderInstruction.runAcrossShards)
        }
        if heldPublications.first?.sequence == firstOwed {
            return .publish(heldPublications.removeFirst().publication, sequence: firstOwed)
        }
        guard !heldReads.isEmpty else { return nil }
        guard inFlightCommandCount == heldReads.count else {
            let followsWrite = inFlightCommandCount > heldReads.count + inFlightLoggedReadCount
            return followsWrite && heldReads.count <= Self.readsPerLogEntryMax ? takeInstructionBeforeWrite() : nil
        }
        orderingOfCommandsInFlight = .query
        return .sendReadsBypassingLog(exchange(&heldReads, with: []))
    }

    /// Removes and returns `heldCrossShardCommands` once all earlier commands are answered. Returns nil until then.
    mutating func takeReadyCrossShardCommands(isPlainRead: (Command) -> Bool) -> [PipelinedCommand]? {
        guard !heldCrossShardCommands.isEmpty, inFlightCommandCount == heldCrossShardCommands.count else { return nil }
        isBehindCrossShardCommand = heldCrossShardCommands.contains { !isPlainRead($0.command) }
        return exchange(&heldCrossShardCommands, with: [])
    }
}
