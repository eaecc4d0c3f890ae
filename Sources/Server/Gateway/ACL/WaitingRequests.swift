import DecreeRESP
import NIOCore

/// The requests that a connection has taken and that wait. They keep their arguments, since a change of the users checks them again.
struct WaitingRequests {
    /// The action that waits for commands of another kind, or for the end of a pause.
    var next: Action?
    /// The arguments of the request taken last. Nil if that request can wait only for commands in flight.
    private(set) var nextArguments: CopiedArguments?
    /// The command with which the client is blocked.
    private(set) var blocked: BlockedCommand?
    private(set) var blockedArguments: CopiedArguments?

    /// Most requests are not copied: they end within the request timeout, and leave no subscription behind.
    mutating func keepArguments(_ arguments: Arguments, of action: Action, _ gateway: Gateway) {
        let mayLast: Bool =
            switch action {
            case .blocked, .subscription, .relay: true
            default: gateway.holdsBackClients
            }
        nextArguments = mayLast ? CopiedArguments(arguments) : nil
    }

    /// `command` belongs to the request taken last.
    mutating func beginBlocking(_ command: BlockedCommand) {
        blocked = command
        blockedArguments = nextArguments
    }

    mutating func endBlocking() {
        blocked = nil
        blockedArguments = nil
    }
}

extension ClientHandler {
    /// Ends the wait of a request for the node's first users.
    func giveUpWaitingForUsers(takenBy time: NIODeadline) {
        guard waiting.next?.concernsKeys == true, let client, client.lastRequestAt <= time else { return }
        waiting.next = .error(
            "UNAVAILABLE this node has not reached its cluster yet, and nothing has happened: decree status says what is missing")
        scheduleProcessing()
    }

    /// The client's ACL rules have changed.
    func checkWaitingRequests() {
        guard let client else { return }
        if isRelaying, let request = waiting.nextArguments, gateway.refusal(of: request, from: client, in: .alone) != nil {
            return revoke()
        }
        if let action = waiting.next {
            var refusal = waiting.nextArguments.flatMap { gateway.refusal(of: $0, from: client, in: .alone) }
            if case .execute(let transaction) = action { refusal = gateway.refusal(of: transaction, from: client) ?? refusal }
            if let refusal {
                waiting.next = .error(refusal.text)
                scheduleProcessing()
            }
        }
        if let blocked = waiting.blocked, let request = waiting.blockedArguments,
            let refusal = gateway.refusal(of: request, from: client, in: .alone)
        {
            blocked.refuse(refusal)
        }
    }

    /// Closes the connection of a client whose access is revoked. Requests that it has sent already are dropped.
    func revoke() {
        stop()
        waiting.blocked?.clientHasLeft()
        closeNow()
    }
}
