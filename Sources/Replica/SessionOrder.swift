import Paxos
import ShardState

/// Tracks what a leader has proposed for each session under its ballot. It takes a session's commands in order, and each only once.
struct SessionOrder {
    fileprivate typealias Sessions = [SessionID: (lastProposed: UInt64, lastApplied: UInt64)]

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

    func follows(_ previous: UInt64, of session: SessionID, under ballot: Ballot?) -> Bool {
        previous == 0 || self.ballot == ballot && sessions[session]?.lastProposed == previous
    }

    mutating func proposed(_ sequence: UInt64, of lookup: Lookup) {
        if let index = lookup.index { sessions.values[index].lastProposed = sequence } else { sessions[lookup.session] = (sequence, 0) }
    }

    mutating func applied(_ command: AppliedCommand) {
        if let index = sessions.index(forKey: command.session) { sessions.values[index].lastApplied = command.sequence }
    }
}
