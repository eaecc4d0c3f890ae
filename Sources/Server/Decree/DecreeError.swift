import DecreeClusterFile
import DecreeCommands
import DecreeReplica

/// Why a node could not be opened, or why a command failed. `kind` says what to do about it.
public struct DecreeError: Error, Hashable, Sendable, CustomStringConvertible {
    public enum Kind: Hashable, Sendable {
        /// The request had no effect, and would fail again: correct it.
        case refused
        /// The request had no effect: try again.
        case unavailable
        /// The write may have happened, or may still happen: read before you write again.
        case indeterminate
    }

    public let kind: Kind
    /// A one-line message.
    public let description: String

    init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    init(_ failure: ExitFailure) { self.init(failure.isUnavailable ? .unavailable : .refused, failure.description) }

    /// Converts the text of a Redis error reply.
    init(reply text: String) {
        switch text.prefix(while: { $0 != " " }) {
        case "INDETERMINATE": self.init(.indeterminate, text)
        case "UNAVAILABLE", "BUSY", "DISKFULL", "TRYAGAIN": self.init(.unavailable, text)
        default: self.init(.refused, text)
        }
    }

    init(_ failure: ServiceFailure) {
        switch failure {
        case .noShardForKey(let text), .tooLarge(let text): self.init(.refused, text)
        case .unavailable(let text), .busy(let text), .diskFull(let text), .replicaTooStale(let text): self.init(.unavailable, text)
        case .indeterminate(let text): self.init(.indeterminate, text)
        }
    }

    init(_ failure: CommandFailure) {
        switch failure {
        // An earlier attempt of the same command may have been applied.
        case .noSession, .alreadyAnswered: self.init(.indeterminate, "the node's session with the shard has ended")
        case .sessionFull, .outOfOrder, .expiryPending, .keysElsewhere, .transferOutdated, .shardNotEmpty, .locked, .takesLong, .conflict,
            .undecided, .clocksDisagree, .resetBlocked, .tooMuchWorkAfterWaiting:
            self.init(.unavailable, "the shard has not taken the command: nothing has happened")
        case .deferred: self.init(.indeterminate, "the command waits in the shard's log")
        case .answersTooLarge: self.init(.refused, "the answers of this transaction are too large: nothing has happened")
        case .tooMuchWork: self.init(.refused, "this transaction would hold up a shard for too long: nothing has happened")
        case .wrongKind: self.init(.refused, "the key holds another type of value")
        case .notAnInteger, .overflow, .valueTooLarge, .notADecimal, .notFinite, .noSuchKey, .comparisonTooLarge, .noLibrary,
            .libraryExists,
            .functionExists, .fieldNotAnInteger, .fieldNotADecimal, .scoreNotANumber, .scoresNotNumbers, .indexOutOfRange, .noGroup,
            .groupExists, .streamIDTooSmall, .streamBehindLast, .streamBehindRemoved, .streamCountTooSmall, .streamFull,
            .streamMissing, .notAHyperLogLog, .noCenterMember, .needsProcedure:
            self.init(.refused, "the command can't be carried out: \(failure)")
        }
    }
}
