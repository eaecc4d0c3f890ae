import DecreeRESP
import NIOCore

/// The requests of one connection that have been parsed but are waiting. Their arguments are kept, so that they can be checked again when
/// the ACL rules change.
struct WaitingRequests {
    /// The parsed request that can't start yet, because it waits for earlier commands of another kind or for the end of a pause.
    var nextAction: Action?
    /// The arguments of the most recently parsed request. Nil if they were not copied, because it can only wait for commands in flight.
    private(set) var nextArguments: CopiedArguments?
    /// The blocking command, such as `BLPOP`, in which the client is waiting.
    private(set) var blockedCommand: BlockedCommand?
    private(set) var blockedArguments: CopiedArguments?

    /// Copies the arguments of a request that may last long, for a later ACL check. Most requests are not copied, because they end within
    /// the request timeout and leave no subscription behind.
    mutating func keepArguments(_ arguments: Arguments, of action: Action, _ gateway: Gateway) {
        let mayLast: Bool =
            switch action {
            case .blocked, .subscription, .relay: true
            default: gateway.mayHoldBackCommands
            }
        nextArguments = mayLast ? CopiedArguments(arguments) : nil
    }

    /// Records that the most recently parsed request now blocks the client as `command`, and keeps its arguments for later ACL checks.
    mutating func beginBlocking(_ command: BlockedCommand) {
        blockedCommand = command
        blockedArguments = nextArguments
    }

    mutating func endBlocking() {
        blockedCommand = nil
        blockedArguments = nil
    }
}

extension ClientHandler {
    /// Fails the request that waits for the node to load its users, if the request was read at or before `time`.
    func giveUpWaitingForUsers(takenBy time: NIODeadline) {
        guard waitingRequests.nextAction?.concernsKeys == true, let client, client.lastRequestAt <= time else { return }
        waitingRequests.nextAction = .error(
            "UNAVAILABLE this node has not reached its cluster yet, and nothing has happened: decree status says what is missing")
        scheduleProcessing()
    }

    /// Checks the connection's waiting requests again after its ACL rules have changed, and fails those that are no longer allowed.
    func reauthorizeWaitingRequests() {
        guard let client else { return }
        if isRelaying, let request = waitingRequests.nextArguments,
            gateway.checkPermissions(of: request, from: client, in: .topLevel) != nil
        {
            return closeAndDropRequests()
        }
        if let action = waitingRequests.nextAction {
            var refusal = waitingRequests.nextArguments.flatMap { gateway.checkPermissions(of: $0, from: client, in: .topLevel) }
            if case .executeTransaction(let transaction) = action {
                refusal = gateway.checkPermissions(of: transaction, from: client) ?? refusal
            }
            if let refusal {
                waitingRequests.nextAction = .error(refusal.text)
                scheduleProcessing()
            }
        }
        if let blocked = waitingRequests.blockedCommand, let request = waitingRequests.blockedArguments,
            let refusal = gateway.checkPermissions(of: request, from: client, in: .topLevel)
        {
            blocked.refuse(refusal)
        }
    }

    /// Closes the connection immediately, as when its access is revoked. Requests that the client has already sent are dropped.
    func closeAndDropRequests() {
        stop()
        waitingRequests.blockedCommand?.clientDisconnected()
        closeNow()
    }
}
