/// Why a tool's request failed: a kind for the caller, and a message for the operator.
package struct QueryError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Kind: Hashable, Sendable {
        /// The connection could not be opened, or was closed.
        case disconnected
        /// One side does not accept the other's certificate.
        case certificateRefused
        /// The connection is open, but the request timed out.
        case timeout
        /// The endpoint accepted the relay request, but can't reach the target node.
        case unreachableViaRelay
        /// The server replied. The code is nil if the reply is unusable, or is an error that the tools do not know.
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
    package var serverReplied: Bool { kind == .answer(code) }
    /// Whether only different credentials can fix the error.
    package var isAccessDenied: Bool { kind == .certificateRefused || code == .noauth || code == .wrongpass || code == .noperm }
    /// Whether a retry would get the same answer.
    package var isPermanent: Bool { serverReplied && code != .busy && code != .unavailable }
    package var reason: String { String(description.trimmingPrefix("ERR ")) }

    /// A progress message. It omits the error's code, since the command has not failed.
    package func waitingMessage(for node: String) -> String {
        let cause = code == .noperm ? description[...] : description.trimmingPrefix(/[A-Z]{3,}\s/)
        return "waiting for \(node): \(cause)"
    }
}
