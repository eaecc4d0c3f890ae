import DecreePaxos
import DecreeShardState

/// Tracks what a leader has proposed for each session under its ballot. It takes a session's commands in order, and each only once.
struct SessionOrder {
    private struct Progress {
        var lastProposed: UInt64 = 0
        var lastApplied: UInt64 = 0
        /// The last command that has an entry, or will get one.
        var lastLogged: UInt64 = 0
        /// The commands that have had to wait, until they are applied. Later ones pass them, so the other numbers say nothing about them.
        var overtaken: Set<UInt64> = []

        mutating func add(_ sequence: UInt64, isLogged: Bool) {
            lastProposed = sequence
            if isLogged { lastLogged = sequence }
        }
    }

    private var ballot: Ballot?
    private var sessions: [Progress] = []
    private var positions: [SessionID: Int] = [:]
    /// Neighbouring commands mostly have the same session, and each command needs it several times.
    private var recent: (session: SessionID, position: Int)?

    init(ballot: Ballot? = nil) { self.ballot = ballot }

    private mutating func position(of session: SessionID) -> Int? {
        if recent?.session != session { recent = positions[session].map { (session, $0) } }
        return recent?.position
    }

    /// Call this before a command is checked.
    mutating func follow(_ ballot: Ballot) { if self.ballot != ballot { self = SessionOrder(ballot: ballot) } }

    /// Whether the command has been proposed and not applied yet.
    mutating func isInFlight(_ sequence: UInt64, of session: SessionID) -> Bool {
        guard let index = position(of: session) else { return false }
        return sequence <= sessions[index].lastProposed && sequence > sessions[index].lastApplied
            || sessions[index].overtaken.contains(sequence)
    }

    /// Whether a command that the session has sent after `previous` comes next.
    mutating func follows(_ previous: UInt64, of session: SessionID) -> Bool {
        guard previous != 0, let index = position(of: session) else { return previous == 0 }
        return sessions[index].lastProposed == previous || isInFlight(previous, of: session)
    }

    /// A procedure may need no entry.
    mutating func proposed(_ sequence: UInt64, of session: SessionID, isLogged: Bool) {
        if position(of: session) == nil {
            positions[session] = sessions.count
            sessions.append(Progress())
        }
        change(session) { $0.add(sequence, isLogged: isLogged) }
    }

    private mutating func change(_ session: SessionID, _ body: (inout Progress) -> Void) {
        if let index = position(of: session) { body(&sessions[index]) }
    }

    /// A procedure has turned out to need an entry.
    mutating func logged(_ sequence: UInt64, of session: SessionID) { change(session) { $0.lastLogged = max($0.lastLogged, sequence) } }

    mutating func waits(_ id: CommandID) { change(id.session) { $0.overtaken.insert(id.sequence) } }

    mutating func answeredWithoutEntry(_ id: CommandID) { change(id.session) { $0.overtaken.remove(id.sequence) } }

    func hasUnapplied(_ session: SessionID) -> Bool {
        positions[session].map { sessions[$0].lastLogged > sessions[$0].lastApplied || !sessions[$0].overtaken.isEmpty } ?? false
    }

    mutating func applied(_ command: AppliedCommand) {
        let sequence: UInt64 = command.sequence
        change(command.session) { progress in
            let wasOvertaken: Bool = !progress.overtaken.isEmpty && progress.overtaken.remove(sequence) != nil
            progress.lastApplied = wasOvertaken ? max(sequence, progress.lastApplied) : sequence
        }
    }
}
