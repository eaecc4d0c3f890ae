import Paxos
import ShardState

/// Tracks what a leader has proposed for each session under its ballot. It takes a session's commands in order, and each only once.
struct SessionOrder {
    fileprivate struct Progress {
        var lastProposed: UInt64
        var lastApplied: UInt64 = 0
        /// The last command that has an entry, or will get one.
        var lastLogged: UInt64 = 0
    }

    fileprivate typealias Sessions = [SessionID: Progress]

    /// The result of one lookup, which serves all checks of a command. It is valid until the next change.
    struct Lookup {
        fileprivate let session: SessionID
        fileprivate let index: Sessions.Index?
    }

    private var ballot: Ballot?
    private var sessions: Sessions = [:]

    mutating func lookUp(_ session: SessionID, under ballot: Ballot) -> Lookup {
        if self.ballot != ballot { (self.ballot, sessions) = (ballot, [:]) }
        return Lookup(session: session, index: sessions.index(forKey: session))
    }

    /// Whether the command has been proposed and not applied yet.
    func isInFlight(_ sequence: UInt64, of lookup: Lookup) -> Bool {
        lookup.index.map { sequence <= sessions.values[$0].lastProposed && sequence > sessions.values[$0].lastApplied } ?? false
    }

    /// Whether a command that the session has sent after `previous` comes next.
    func follows(_ previous: UInt64, of lookup: Lookup) -> Bool {
        previous == 0 || lookup.index.map { sessions.values[$0].lastProposed } == previous
    }

    /// A procedure may need no entry.
    mutating func proposed(_ sequence: UInt64, of lookup: Lookup, isLogged: Bool) {
        if let index = lookup.index {
            sessions.values[index].lastProposed = sequence
            if isLogged { sessions.values[index].lastLogged = sequence }
        } else {
            sessions[lookup.session] = Progress(lastProposed: sequence, lastLogged: isLogged ? sequence : 0)
        }
    }

    /// A procedure has turned out to need an entry.
    mutating func logged(_ sequence: UInt64, of session: SessionID) {
        if sequence > sessions[session]?.lastLogged ?? .max { sessions[session]?.lastLogged = sequence }
    }

    func hasUnapplied(_ session: SessionID) -> Bool { sessions[session].map { $0.lastLogged > $0.lastApplied } ?? false }

    /// A procedure that was taken is refused after all. The session has to begin a new run.
    mutating func endRun(of session: SessionID) { sessions[session]?.lastProposed = 0 }

    mutating func applied(_ command: AppliedCommand) {
        if let index = sessions.index(forKey: command.session) { sessions.values[index].lastApplied = command.sequence }
    }
}
