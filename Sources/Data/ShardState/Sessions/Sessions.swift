package import DecreeCommands
package import DecreeRows

/// A shard's open and recently closed sessions. This is replicated state: it is the same on every replica at the same slot.
///
/// A client that gets no answer sends its command again, perhaps through another node, so the log may hold the command twice. The first one
/// is applied. The second one is answered with the kept outcome (Ongaro's thesis, §6.3). A command is refused if its session may have
/// forgotten it, so it is never applied twice.
package struct Sessions: Sendable {
    /// How far a command's sequence number may be ahead of its session's `SessionOutcomeCache.base`.
    package static let sequenceDistanceMax = 8192
    /// The limit on one session's kept outcomes. At the limit, the session refuses new commands. The last outcome may exceed it.
    package static let outcomeBytesMax = 16 << 20
    /// The maximum number of open sessions. Each node process opens up to three, and they are not closed when it exits.
    package static let sessionsMax = 1024
    /// The maximum number of remembered sessions, open or closed.
    package static let rememberedSessionsMax = 16 * sessionsMax
    /// Size limits for the cached outcomes of pipelined reads: for each outcome, and for all those of a session. They must leave space for
    /// the outcomes of writes.
    private static let keptReadBytesMax: (each: Int, all: Int) = (256 << 10, outcomeBytesMax / 4)

    /// The sessions, sorted by id.
    private var entries: [Entry] = []
    /// Sessions that are no longer open, and that `takeChanges` has not returned yet. Ascending.
    private var removedIDs: [SessionID] = []
    /// The index of the most recently used session. The next command usually belongs to the same one.
    private var lastUsedIndex = 0

    private struct Entry: Sendable {
        var session: Session
        /// Whether the session has changed since the last `takeChanges`.
        var isChanged: Bool
    }

    /// What has to be done with a command.
    package enum Admission: Hashable, Sendable {
        /// The command must not be applied, and gets this outcome.
        case knownOutcome(Outcome)
        /// The command must be applied, and its outcome stored in the session at `index`.
        case needsApplying(index: Int)
    }

    package init() {}

    package var count: Int { entries.count }

    package var isEmpty: Bool { entries.isEmpty }

    /// The sessions as the table stores them, sorted by id.
    package var records: [SessionRecord] { entries.map(\.session.record) }

    /// Returns the session, or nil if it is not open. Expired sessions are removed only when another session opens.
    package func session(_ id: SessionID) -> Session? {
        let index = firstIndex(notBelow: id)
        guard index < entries.count, entries[index].session.id == id, !entries[index].session.isClosed else { return nil }
        return entries[index].session
    }

    /// Decides whether a command is to be applied. `openSession` and `keepSession` are executed here. They are idempotent, so their
    /// sequences do not matter, and no outcome is kept.
    package mutating func admit(_ command: SessionCommand, stamp: UInt64) -> Admission {
        if case .openSession(let timeToLive) = command.mutation {
            return .knownOutcome(open(command, timeToLive: timeToLive, stamp: stamp))
        }
        guard let index = self.index(of: command.session), acceptsCommands(index, at: stamp) else {
            return .knownOutcome(.failed(.noSession))
        }
        entries[index].isChanged = true
        entries[index].session.renew(at: stamp, answeredBelow: command.answeredBelow)
        if case .keepSession(let unanswered) = command.mutation {
            if !unanswered.isEmpty { entries[index].session.forget(below: command.sequence, except: unanswered) }
            return .knownOutcome(.done)
        }
        if let outcome = entries[index].session.knownOutcome(command.sequence, after: command.previous) { return .knownOutcome(outcome) }
        return .needsApplying(index: index)
    }

    /// Stores a command's outcome. Must directly follow an `admit` that returned `needsApplying`.
    package mutating func keep(_ outcome: Outcome, of command: SessionCommand, at index: Int) {
        precondition(entries[index].session.id == command.session, "an outcome is kept in its own session")
        // Store no outcome for a command that will be retried under the same sequence number, so that later commands wait for the retry.
        // That is a script whose preconditions failed, a command that `DeferredCommands` can't hold, or a transaction for the leader.
        if case .failed(let failure) = outcome, failure == .outOfOrder || failure == .takesLong { return }
        var stored = outcome
        if command.isPipelinedRead {
            let remaining = min(Self.keptReadBytesMax.each, Self.keptReadBytesMax.all - entries[index].session.outcomeCache.byteCount)
            // Store an error instead of an oversized answer. Storing nothing would let a retry read again, and see later writes.
            if outcome.byteCount > remaining { stored = .failed(.alreadyAnswered) }
        }
        entries[index].session.keep(stored, for: command.sequence)
    }

    /// The changes since the last call. The caller writes them in the same transaction as the rows.
    package mutating func takeChanges() -> SessionChanges {
        var changed: [SessionRecord] = []
        for index in entries.indices where entries[index].isChanged {
            changed.append(entries[index].session.record)
            entries[index].isChanged = false
        }
        defer { removedIDs = [] }
        return SessionChanges(changed: changed, removed: removedIDs)
    }

    /// Restores the sessions from the table's records, which may be in any order.
    package init(records: [SessionRecord]) throws(CodingError) {
        for record in records { entries.append(Entry(session: try Session(record: record), isChanged: false)) }
        entries.sort { $0.session.id < $1.session.id }
        guard zip(entries, entries.dropFirst()).allSatisfy({ $0.session.id < $1.session.id }) else {
            throw .malformed("the sessions: one stands there twice")
        }
    }

    private mutating func open(_ command: SessionCommand, timeToLive: UInt64, stamp: UInt64) -> Outcome {
        if let index = self.index(of: command.session) {
            // Never reopen an expired or closed session: it may have forgotten which commands it applied.
            guard acceptsCommands(index, at: stamp) else { return .failed(.noSession) }
            entries[index].isChanged = true
            entries[index].session.renew(at: stamp, answeredBelow: command.answeredBelow)
            return .done
        }
        removeExpired(at: stamp)
        guard entries.count < Self.rememberedSessionsMax else { return .failed(.sessionFull) }
        if entries.count(where: { !$0.session.isClosed }) >= Self.sessionsMax {
            guard command.mayCloseAnotherSession else { return .failed(.sessionFull) }
            evictSession()
        }
        let session = Session(id: command.session, timeToLive: timeToLive, stamp: stamp, answeredBelow: command.answeredBelow)
        entries.insert(Entry(session: session, isChanged: true), at: firstIndex(notBelow: session.id))
        removedIDs.removeAll { $0 == session.id }
        return .done
    }

    private func acceptsCommands(_ index: Int, at stamp: UInt64) -> Bool {
        !entries[index].session.isClosed && !entries[index].session.isExpired(at: stamp)
    }

    /// Closes the least recently used session of the node with the most sessions. That session probably belongs to a process that has
    /// exited: the node has more sessions than one process opens, and those of its earlier processes were used longest ago. The log can't
    /// confirm this, but a wrong guess is safe, since the node recovers as it does from an expired session.
    private mutating func evictSession() {
        let open = entries.indices.filter { !entries[$0].session.isClosed }
        var countByNode: [UInt16: Int] = [:]
        for index in open { countByNode[entries[index].session.id.node, default: 0] += 1 }
        func rank(_ index: Int) -> (Int, UInt64, Int) {
            (-countByNode[entries[index].session.id.node, default: 0], entries[index].session.lastStamp, index)
        }
        guard let index = open.min(by: { rank($0) < rank($1) }) else { return }
        entries[index].session.close()
        entries[index].isChanged = true
    }

    private mutating func removeExpired(at stamp: UInt64) {
        let expired = entries.lazy.map(\.session).filter { $0.isExpired(at: stamp) }.map(\.id)
        removedIDs = (removedIDs + expired).sorted()
        entries.removeAll { $0.session.isExpired(at: stamp) }
    }

    private mutating func index(of id: SessionID) -> Int? {
        if lastUsedIndex < entries.count, entries[lastUsedIndex].session.id == id { return lastUsedIndex }
        let index = firstIndex(notBelow: id)
        guard index < entries.count, entries[index].session.id == id else { return nil }
        lastUsedIndex = index
        return index
    }

    private func firstIndex(notBelow id: SessionID) -> Int { entries.partitioningIndex { $0.session.id >= id } }
}

/// Equality compares the open sessions and their outcomes. It ignores which changes `takeChanges` has already returned.
extension Sessions: Hashable {
    package static func == (left: Sessions, right: Sessions) -> Bool {
        left.entries.elementsEqual(right.entries) { $0.session == $1.session }
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(entries.count)
        for entry in entries { hasher.combine(entry.session) }
    }
}
