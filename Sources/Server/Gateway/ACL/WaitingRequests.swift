import DecreeRESP
import NIOCore

/// The requests of one connection that have been parsed but are waiting. Their arguments are kept, so that they can be checked again when
/// the ACL rules change.
struct WaitingRequests {
    /// The parsed request that can't start yet. It waits for earlier commands of its pipeline, for the end of `CLIENT PAUSE`, or for the
    /// node to load its ACL users.
    var actionWaitingToStart: Action?
    /// The arguments of the most recently parsed request, kept for a new check if the ACL rules change. Nil for a request that will end
    /// soon, which is not checked again.
    private(set) var lastParsedArguments: CopiedArguments?
    /// The blocking command, such as `BLPOP`, in which the client is waiting.
    private(set) var blockedCommand: BlockedCommand?
    private(set) var blockedCommandArguments: CopiedArguments?

    /// Copies the arguments of a request that can block, subscribe, relay or be paused, so that it can be checked again if the ACL rules
    /// change. Other requests are not copied, because they end within the request timeout.
    mutating func keepArgumentsForACLRecheck(_ arguments: Arguments, of action: Action, _ gateway: Gateway) {
        let mayLast: Bool =
            switch action {
            case .blockingCommand, .changeSubscriptions, .relayConnection: true
            default: gateway.mayPauseOrRefuseCommands
            }
        lastParsedArguments = mayLast ? CopiedArguments(arguments) : nil
    }

    /// Records that the most recently parsed request now blocks the client as `command`, and keeps its arguments for later ACL checks.
    mutating func setBlockedCommand(_ command: BlockedCommand) {
        blockedCommand = command
        blockedCommandArguments = lastParsedArguments
    }

    mutating func clearBlockedCommand() {
        blockedCommand = nil
        blockedCommandArguments = nil
    }
}

extension ClientHandler {
    /// Fails this connection's request that waits for the node to load its ACL users. Does nothing if the request arrived after `time`.
    func failCommandAwaitingUsers(ifReceivedBy time: NIODeadline) {
        guard waitingRequests.actionWaitingToStart?.needsClusterUsers == true, let client, client.lastRequestAt <= time else { return }
        waitingRequests.actionWaitingToStart = .error(
            "UNAVAILABLE this node has not reached its cluster yet, and nothing has happened: decree status says what is missing")
        scheduleProcessing()
    }

    /// Checks the connection's waiting requests again after its ACL rules have changed, and fails those that are no longer allowed.
    func reauthorizeWaitingRequests() {
        guard let client else { return }
        if isRelaying, let request = waitingRequests.lastParsedArguments,
            gateway.checkACLAndLogDenial(of: request, from: client, in: .topLevel) != nil
        {
            return closeAndDropRequests()
        }
        if let action = waitingRequests.actionWaitingToStart {
            var refusal = waitingRequests.lastParsedArguments.flatMap { gateway.checkACLAndLogDenial(of: $0, from: client, in: .topLevel) }
            if case .executeTransaction(let transaction) = action {
                refusal = gateway.checkACLAndLogDenial(of: transaction, from: client) ?? refusal
            }
            if let refusal {
                waitingRequests.actionWaitingToStart = .error(refusal.text)
                scheduleProcessing()
            }
        }
        if let blocked = waitingRequests.blockedCommand, let request = waitingRequests.blockedCommandArguments,
            let refusal = gateway.checkACLAndLogDenial(of: request, from: client, in: .topLevel)
        {
            blocked.abortWait(refusal)
        }
    }

    /// Closes the connection immediately, and drops the requests that the client has already sent. This is used, for example, when its ACL
    /// user is deleted.
    func closeAndDropRequests() {
        closeGracefully()
        waitingRequests.blockedCommand?.clientDisconnected()
        closeNow()
    }
}
