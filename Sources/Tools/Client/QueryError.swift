/// Why a request of a tool has failed: a kind for the caller, and a sentence for the operator.
package struct QueryError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Kind: Hashable, Sendable {
        /// There is no connection, or it has ended.
        case disconnected
        /// One side does not accept the other's certificate.
        case certificateRefused
        /// The connection is open, and nothing has come in time.
        case silence
        /// The endpoint is willing to relay, and does not reach the node.
        case behindRelay
        /// The server has answered. There is no code if its answer is of no use, or is an error that the tools do not know.
        case answer(Code?)
    }

    /// The first word of an error reply.
    package enum Code: String, Sendable {
        case err, busy, unavailable, tryagain, indeterminate, diskfull, readonly, stale, noauth, wrongpass, noperm, crossshard
    }

    package let description: String
    package let kind: Kind

    package init(_ description: String, _ kind: Kind = .disconnected) { (self.description, self.kind) = (description, kind) }

    package init(reply text: String) {
        // A proxy may write `ERROR` or `ERR:`.
        self.init(text, .answer(text.hasPrefix("ERR") ? .err : Code(rawValue: text.prefix(while: \.isLetter).lowercased())))
    }

    package var code: Code? { if case .answer(let code) = kind { code } else { nil } }
    package var isAnswer: Bool { kind == .answer(code) }
    /// Only other credentials can cure it.
    package var isRefusalOfAccess: Bool { kind == .certificateRefused || code == .noauth || code == .wrongpass || code == .noperm }
    /// A retry would get the same answer.
    package var isFinal: Bool { isAnswer && code != .busy && code != .unavailable }
    package var reason: String { String(description.trimmingPrefix("ERR ")) }

    /// A line of progress, without the error's code: the command has not failed.
    package func waitingLine(for node: String) -> String {
        let cause = code == .noperm ? description[...] : description.trimmingPrefix(/[A-Z]{3,}\s/)
        return "waiting for \(node): \(cause)"
    }
}
