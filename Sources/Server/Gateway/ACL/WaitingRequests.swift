import NIOCore
import RESP

/// Copies of a connection's requests that were allowed and may wait for long. They are checked again when the users change.
struct WaitingRequests {
    /// The request of `ClientHandler.next`. Nil if that waits only for commands that are under way.
    var next: CopiedArguments?
    /// The request of `ClientHandler.blocked`.
    var blocked: CopiedArguments?
}

extension ClientHandler {
    /// Most requests are not copied: they are carried out within the request timeout, and nothing of them lasts.
    func keepIfWaiting(_ arguments: Arguments, _ action: Action) {
        let lasts =
            switch action {
            case .blocked, .subscription: true
            default: gateway.options.pause != nil || gateway.options.awaitsUsers
            }
        waiting.next = lasts ? CopiedArguments(arguments) : nil
    }

    /// Ends the wait of a request for the node's first users.
    func giveUpWaitingForUsers(takenBy time: NIODeadline) {
        guard next?.concernsKeys == true, let client, client.lastRequestAt <= time else { return }
        next = .error("UNAVAILABLE this node has not reached its cluster yet, and nothing has happened: decree status says what is missing")
        scheduleProcessing()
    }

    /// The client's ACL rules have changed.
    func checkWaitingRequests() {
        guard let client else { return }
        if let action = next {
            var refusal = waiting.next.flatMap { gateway.refusal(of: $0, from: client, in: .alone) }
            if case .execute(let transaction) = action { refusal = gateway.refusal(of: transaction, from: client) ?? refusal }
            if let refusal {
                next = .error(refusal.text)
                scheduleProcessing()
            }
        }
        if let blocked, let request = waiting.blocked, let refusal = gateway.refusal(of: request, from: client, in: .alone) {
            blocked.refuse(refusal)
        }
    }

    /// Closes the connection of a client whose access is revoked. Requests that it has sent already are dropped.
    func revoke() {
        stop()
        blocked?.clientHasLeft()
        closeNow()
    }
}
