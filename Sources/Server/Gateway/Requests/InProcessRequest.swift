import DecreeCommands
import DecreePaxos
import DecreeRESP
import DecreeRESPWriter
package import DecreeReplica
import DecreeRouting
package import DecreeRows
import DecreeScripting
import DecreeShardState
import NIOCore

/// A request from a program that embeds the node as a library, and so has no connection. It is interpreted as if from a client with all
/// rights. It is not ordered with other requests, since it is part of no pipeline.
package final class InProcessRequest {
    private let gateway: Gateway
    private let client: ClientState
    private var completion: ((ServiceReply) -> Void)?
    private var blockedCommand: BlockedCommand?
    private var mayWrite = false

    /// Starts the request. `completion` gets either a failure, or a value that holds the reply encoded as RESP2.
    package init(_ words: [Bytes], _ gateway: Gateway, completion: @escaping (ServiceReply) -> Void) {
        self.gateway = gateway
        self.completion = completion
        client = ClientState(
            id: ConnectionID.nodeInternal.rawValue, listenerKind: .socket, remoteAddress: "", localAddress: "",
            connectedAt: gateway.eventLoop.now,
            user: Users.unrestricted.unauthenticatedClientUser)
        start(words.isEmpty ? .error("ERR a command needs a name") : CopiedArguments(words).with(interpret))
    }

    /// Ends the request with a cancellation. A blocking pop that is already in flight still delivers its element, so that none is lost.
    package func cancel() {
        guard let command = blockedCommand else { return finish(.failed(.cancelled(mayHaveWritten: mayWrite))) }
        command.abortWait(RequestError(ServiceFailure.cancelled(mayHaveWritten: false).errorText))
    }

    private func interpret(_ arguments: Arguments) -> Action? {
        if let command = try? CommandTable.command(of: arguments), command.dataCommand == nil {
            switch command.scriptCallKind {
            case .evaluate?, .callFunction?: break
            default: return .error("ERR \(command.name.uppercased()) is no command on keys: send it to the node's client port")
            }
        }
        return CommandInterpreter(gateway: gateway, client: client).interpret(arguments)
    }

    private func start(_ action: Action?) {
        mayWrite = action?.mayWrite == true
        switch action {
        case .reply(let reply)?: finish(reply)
        case .mutation(let mutation, let form)?: gateway.service.execute(.command(.mutation(mutation))) { self.finish($0, in: form) }
        case .query(let request, let form, let words)?:
            gateway.service.execute(request) { [self] reply in
                guard let words, reply == .outcome(.failed(.needsProcedure)) else { return finish(reply, in: form) }
                run(ProcedureRequest(arguments: words, keys: request.keys))
            }
        case .procedure(let request)?: run(request)
        case .blockingCommand(let request)?: startBlockingCommand(request)
        case .listMatchingKeys(let pattern, let database)?:
            let isWanted = { self.completion != nil }
            KeysCommandScan(gateway: gateway, pattern: pattern, in: database, allowsStaleLocalReads: false, isReplyStillWanted: isWanted) {
                self.finish($0)
            }.begin()
        default: finish(.error("ERR this command needs a connection: send it to the node's client port"))
        }
    }

    private func startBlockingCommand(_ request: BlockingRequest) {
        let command = BlockedCommand(request, gateway: gateway) { [self] result in
            switch result {
            case .success(let reply): finish(reply, in: request.replyFormAfterWaiting)
            case .failure(let error): finish(.error(error.text))
            }
        }
        blockedCommand = command
        command.begin(for: client)
    }

    private func run(_ request: ProcedureRequest) {
        let procedure = Procedure(
            requests: [request.arguments], sources: request.scriptSource.map { [$0] } ?? [], keys: request.keys, position: .amongProcedures)
        gateway.service.execute(.command(.mutation(.procedure(procedure)))) { [self] reply in
            guard reply == .procedureNeedsOtherShard else { return finishScript(reply) }
            gateway.service.execute(.crossShardProcedure(procedure), completion: finishScript)
        }
    }

    private func finishScript(_ reply: ServiceReply) {
        guard case .outcome(.value(let bytes?)) = reply, let answer = try? ProcedureReply(bytes: bytes) else {
            return finish(reply, in: .value)
        }
        for publication in answer.publications { _ = gateway.publishAndCountReceivers(publication) }
        guard answer.reply.first == UInt8(ascii: "-") else { return finish(.encoded(answer.reply)) }
        let error = String(decoding: answer.reply.dropFirst().dropLast(2), as: UTF8.self)
        // Report a script's error as "outcome unknown", because a script keeps what it wrote before it failed, as in Redis. The error's
        // text is no proof that nothing was written, since a script can return any text.
        finish(.failed(.indeterminate(error)))
    }

    private func finish(_ reply: ServiceReply, in form: ReplyForm) {
        if case .outcome(let outcome) = reply { finish(form.reply(to: outcome)) } else { finish(reply) }
    }

    private func finish(_ reply: Reply) { finish(.outcome(.value(reply.bytes(as: .resp2)))) }

    private func finish(_ reply: ServiceReply) {
        blockedCommand = nil
        completion.take()?(reply)
    }
}
