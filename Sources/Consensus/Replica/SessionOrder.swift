import Paxos
import ShardState

/// Tracks what a leader has proposed for each session under its ballot. It takes a session's commands in order, and each only once.
struct SessionOrder {
    fileprivate struct Progress {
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

    fileprivate typealias Sessions = [SessionID: Progress]

    /// The result of one lookup, which serves the checks of a command. Any change may grow the dictionary, and so ends its validity.
    struct Lookup {
        fileprivate let index: Sessions.Index?
    }

    private var ballot: Ballot?
    private var sessions: Sessions = [:]

    mutating func lookUp(_ session: SessionID, under ballot: Ballot) -> Lookup {
        if self.ballot != ballot {
            self.ballot = ballot
            sessions = [:]
        }
        return Lookup(index: sessions.index(forKey: session))
    }

    /// Whether the command has been proposed and not applied yet.
    func isInFlight(_ sequence: UInt64, of lookup: Lookup) -> Bool {
        guard let index = lookup.index else { return false }
        return sequence <= sessions.values[index].lastProposed && sequence > sessions.values[index].lastApplied
            || sessions.values[index].overtaken.contains(sequence)
    }

    /// Whether a command that the session has sent after `previous` comes next.
    func follows(_ previous: UInt64, of lookup: Lookup) -> Bool {
        guard previous != 0, let index = lookup.index else { return previous == 0 }
        return sessions.values[index].lastProposed == previous || isInFlight(previous, of: lookup)
    }

    /// A procedure may need no entry.
    mutating func proposed(_ sequence: UInt64, of session: SessionID, isLogged: Bool) {
        sessions[session, default: Progress()].add(sequence, isLogged: isLogged)
    }

    /// A procedure has turned out to need an entry.
    mutating func logged(_ sequence: UInt64, of session: SessionID) {
        if sequence > sessions[session]?.lastLogged ?? .max { sessions[session]?.lastLogged = sequence }
    }

    mutating func waits(_ id: CommandID) { sessions[id.session]?.overtaken.insert(id.sequence) }

    mutating func answeredWithoutEntry(_ id: CommandID) { sessions[id.session]?.overtaken.remove(id.sequence) }

    func hasUnapplied(_ session: SessionID) -> Bool {
        sessions[session].map { $0.lastLogged > $0.lastApplied || !$0.overtaken.isEmpty } ?? false
    }

    mutating func applied(_ command: AppliedCommand) {
        guard let index = sessions.index(forKey: command.session) else { return }
        let wasOvertaken: Bool =
            !sessions.values[index].overtaken.isEmpty && sessions.values[index].overtaken.remove(command.sequence) != nil
        sessions.values[index].lastApplied = wasOvertaken ? max(command.sequence, sessions.values[index].lastApplied) : command.sequence
    }
}
