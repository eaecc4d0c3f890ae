import Commands
import NIOCore
import RESP
import Replica
import Routing
import Rows
import Scripting
import ShardState
import Synchronization

/// Carries out what the client has asked for.
extension ClientHandler {
    func perform(_ action: Action, _ client: ClientState) {
        guard !gateway.pauses(action) else {
            next = action
            return gateway.scheduler.pause(self)
        }
        flow.took()
        isSilent = isNextSilent.take() ?? client.takeSilence()
        defer { (isNextSilent, isSilent) = (next == nil ? nil : isSilent, false) }
        switch action {
        case .reply(let reply): answer(reply, client.version)
        case .lastReply(let reply):
            flow.takeNoMore()
            answer(reply, client.version)
        case .gathered(let gathered, let isLast):
            if isLast { flow.takeNoMore() }
            answer(gathered, client)
        case .hangUp: flow.takeNoMore()
        case .query(let request, let form, let words):
            if case .command(.query(let query)) = request, words == nil, client.tracking == nil, read(query, form, client) { return }
            guard let sequence = begin(action, kind(ofRead: request), form, client) else { return }
            if client.tracking != nil { ring.track(TrackedCommand(reading: request.keys, client, gateway), of: sequence) }
            let fallback = words.map { procedure(ProcedureRequest(words: $0, keys: request.keys), client) }
            order.execute(request, sequence) { [self] reply in
                // Later writes of this client wait for the slot's answer, so the procedure still comes before them.
                if let fallback, reply == .outcome(.failed(.needsProcedure)) { return order.sendFallback(fallback, sequence) }
                completed(sequence, reply, isQuery: true)
            }
        case .mutation(let mutation, let form):
            // A change of all shards takes several steps, which no command of this client may overtake.
            let kind: ClientFlow.Kind = mutation.isClusterWide ? .alone : kind(ofWrite: mutation.keys, [.mutation(mutation)])
            guard let sequence = begin(action, kind, form, client) else { return }
            if client.tracking != nil { ring.track(TrackedCommand(writing: mutation, client, gateway), of: sequence) }
            let ownKey: Key? = client.tracking?.ignoresOwnWrites == true ? gateway.willWrite(mutation, client) : nil
            order.execute(.command(.mutation(mutation)), sequence) { [self] reply in
                if let ownKey { gateway.hasWritten(ownKey, reply, client) }
                completed(sequence, reply, isQuery: false)
            }
        case .blocked(let request):
            guard let sequence = begin(action, .alone, request.formAfterWaiting, client) else { return }
            waiting.blocked = waiting.next
            let command = BlockedCommand(request, gateway: gateway) { [self] result in
                blocked = nil
                waiting.blocked = nil
                switch result {
                case .success(let reply): completed(sequence, reply, isQuery: false)
                case .failure(let error): completed(sequence, .error(error.text))
                }
            }
            blocked = command
            command.begin(for: client)
        case .acknowledged(let reply): answer(after: .query, action, client) { [reply] }
        case .publish(let publication) where flow.kind == .mutation && order.takesOthers:
            guard let sequence = begin(action, .mutation, .value, client) else { return }
            order.hold(publication, sequence)
        case .publish(let publication): answer(after: .query, action, client) { [.integer(Int64(gateway.publish(publication)))] }
        // In RESP2 a message must not come before the reply to an earlier command.
        case .subscription(let change, let kind): answer(after: .alone, action, client) { gateway.change(change, kind, of: client) }
        case .watch(let keys):
            // A read behind it must not come before the moment from which the keys are watched.
            guard let sequence = begin(action, .alone, .ok, client) else { return }
            let number = client.watchNumber
            gateway.service.execute(.command(.query(.modifiedSlots(keys: keys)))) { [self] reply in
                completed(sequence, .service(watched(keys, reply, client, number: number)), isQuery: true)
            }
        case .execute(let transaction): execute(transaction, action, client)
        case .procedure(let request):
            let procedure: Procedure = procedure(request, client)
            guard let sequence = begin(action, kind(of: procedure), .value, client) else { return }
            take(procedure, sequence, client)
        case .loadLibraries(let sources, let policy, let answersName):
            // It is compiled first, so a write behind it would overtake it.
            guard let sequence = begin(action, .alone, .value, client) else { return }
            loadLibraries(sources[...], after: [], policy, answersName: answersName, sequence)
        case .administration(let request):
            // It keeps its order with the writes around it, like a query.
            guard let sequence = begin(action, .query, .value, client) else { return }
            gateway.service.administer(request) { [self] in completed(sequence, Reply($0)) }
        case .keys(let pattern, let database):
            // A read behind it would overtake its later pages.
            guard let sequence = begin(action, .alone, .value, client) else { return }
            let isWanted = { [self] in context != nil }
            let collection = KeysCollection(
                gateway: gateway, pattern: pattern, in: database, isLocal: client.readsLocally, isWanted: isWanted
            ) { [self] in completed(sequence, ReplyRing.Answer.reply($0), isQuery: true) }
            collection.begin()
        }
    }

    /// Returns false if the read has to take the usual way. With other commands under way, an answer at once would overtake them.
    private func read(_ query: Query, _ form: ReplyForm, _ client: ClientState) -> Bool {
        if flow.underway == 0 {
            guard let (outcome, shard) = gateway.service.answerAtOnce(.query(query)), flow.begin(.query) else { return false }
            completed(appendSlot(.read, form, client, work: 0, shard: shard), .outcome(outcome), isQuery: true)
            return true
        }
        guard order.logsRead(of: query.keys.all) else { return false }
        order.willJoinWrites()
        guard flow.begin(.mutation) else { return false }
        order.hold(query, appendSlot(.read, form, client, work: takenWork))
        return true
    }

    private func kind(ofRead request: ServiceRequest) -> ClientFlow.Kind {
        switch request {
        case .command, .localQuery, .needsOtherShard, .databaseSizes: .query
        // At a leader, these wait for prepared transactions.
        case .scan, .count: gateway.service.shardCount > 1 ? .keyspace : .query
        case .randomKey: .keyspace
        }
    }

    private func kind(ofWrite keys: @autoclosure () -> CommandKeys, _ commands: @autoclosure () -> [Command]) -> ClientFlow.Kind {
        guard gateway.service.shardCount > 1, case .several(let all) = keys() else { return .mutation }
        guard gateway.service.placement(of: all) == .severalShards else { return .mutation }
        // The coordinator orders writes only by the keys that they name.
        return commands().contains { $0.operation?.hasKeyPatterns == true } ? .alone : .crossShard
    }

    private func kind(of procedure: Procedure) -> ClientFlow.Kind {
        if gateway.service.shardCount > 1 {
            guard !procedure.keys.isEmpty, gateway.service.placement(of: procedure.keys) != .severalShards,
                gateway.localScripts.include(procedure)
            else { return .alone }
        }
        let joinsWrites: Bool = flow.kind == .mutation && order.takesOthers && !order.holdsPublications
        return joinsWrites && order.keepsOrder(procedure.keys.first) ? .mutation : .procedure
    }

    /// The sequence number of a command's reply; nil where the command must wait.
    private func begin(_ action: Action, _ kind: ClientFlow.Kind, _ form: ReplyForm, _ client: ClientState, isReadOnly: Bool = false)
        -> Int?
    {
        if kind == .mutation { order.willJoinWrites() }
        guard flow.begin(kind) else {
            next = action
            return nil
        }
        if kind == .mutation { order.willWrite() }
        let commandKind = CommandKind(action, isReadOnly: isReadOnly)
        // A blocked client gives its shard nothing to do.
        let work = if case .blocked = action { 0 } else { commandKind == .script ? takenWork + Admission.scriptWork : takenWork }
        return appendSlot(commandKind, form, client, work: work)
    }

    private func appendSlot(_ kind: CommandKind, _ form: ReplyForm, _ client: ClientState, work: Int, shard: Int? = nil) -> Int {
        if work > 0 { gateway.admission.began(work, &share) }
        order.lastSequence = ring.nextSequence
        let command = CommandUnderway(
            startedAt: takenAt, kind: kind, ordinal: client.lastCommand?.ordinal ?? 0, shard: shard, work: work, request: copy.take())
        return ring.append(ReplyRing.Slot(form: form, version: client.version, answer: .waiting, isSilent: isSilent, command: command))
    }

    /// Does at once what the gateway does by itself, as soon as the client's earlier commands of another kind are answered.
    private func answer(after kind: ClientFlow.Kind, _ action: Action, _ client: ClientState, with replies: () -> [Reply]) {
        guard flow.begin(kind) else {
            next = action
            return
        }
        flow.completed()
        for reply in replies() { answer(reply, client.version) }
    }

    private func answer(_ gathered: GatheredReply, _ client: ClientState) {
        let sequence = ring.append(ReplyRing.Slot(form: .value, version: client.version, answer: .waiting, isSilent: isSilent))
        isGathering = true
        gathered.completion = { [self] reply in
            isGathering = false
            // Like every reply of the gateway itself, it is not refused for lack of room: INFO has to work then.
            fill(sequence, .reply(reply))
        }
    }

    func completed(_ sequence: Int, _ reply: ServiceReply, isQuery: Bool) {
        if isQuery, case .outcome(let outcome) = reply { gateway.counters.count(read: outcome) }
        completed(sequence, .service(reply), isQuery: isQuery)
    }

    private func completed(_ sequence: Int, _ reply: Reply) {
        flow.completed()
        fill(sequence, .reply(reply), reply.byteCount, isQuery: true)
    }

    // MARK: - Transactions

    /// Returns the reply to `WATCH`.
    private func watched(_ keys: [[UInt8]], _ reply: ServiceReply, _ client: ClientState, number: Int) -> ServiceReply {
        guard case .outcome(.integers(let slots)) = reply, slots.count == keys.count else { return reply }
        client.watch(zip(keys, slots).map { WatchedKey(key: $0, modifiedSlot: UInt64(clamping: $1 ?? 0)) }, number: number)
        return .outcome(.done)
    }

    /// A transaction that only reads keeps its order with the writes around it like any read.
    private func execute(_ queued: QueuedTransaction, _ action: Action, _ client: ClientState) {
        guard let interpreter else { return }
        let parts = queued.hasScripts ? [] : queued.requests.map(interpreter.queue.part)
        let commands = parts.compactMap { if case .command(let command, _) = $0 { command } else { nil } }
        let concernsAllShards: Bool = gateway.service.shardCount > 1 && commands.contains(where: \.concernsAllKeys)
        // Only a procedure lists the keys of several shards.
        if queued.hasScripts || concernsAllShards && commands.contains(where: { $0.write == nil && $0.concernsAllKeys }) {
            return run(queued, action, client)
        }
        let writes = commands.contains { $0.write != nil }
        let isPlain = !parts.contains(where: \.isDeferred)
        let watched = client.watched
        var keys: [Key] { queued.keys + watched.map(\.key) }
        let isLogged = writes || isPlain && order.logsRead(of: keys)
        let mustWait = concernsAllShards || !isPlain && (!writes || order.holdsPublications)
        var kind: ClientFlow.Kind = mustWait ? .alone : isLogged ? kind(ofWrite: .several(keys), commands) : .query
        // Transactions across shards are answered in any order, and so would be their messages.
        if kind == .crossShard, !isPlain { kind = .alone }
        guard let sequence = begin(action, kind, .transaction, client, isReadOnly: kind != .alone && !writes) else { return }
        client.unwatch()
        // MULTI, SELECT and the like take effect as soon as they are taken. They must not come before this transaction's own commands.
        if parts.contains(where: \.usesConnection) { isGathering = true }
        let transaction = Transaction(conditions: watched, commands: commands)
        if client.tracking != nil {
            let read: [Key] = interpreter.queue.readKeys(of: queued)
            ring.track(TrackedCommand(reading: read, writing: .transaction(transaction), client, gateway), of: sequence)
        }
        guard !commands.isEmpty || !watched.isEmpty else {
            return completed(sequence, .outcome(.transaction([])), of: parts, isQuery: true)
        }
        let command: Command = isLogged ? .mutation(.transaction(transaction)) : .query(.transaction(transaction))
        order.execute(.command(command), sequence) { [self] in
            completed(sequence, writes ? $0 : $0.ofLoggedRead, of: parts, isQuery: !writes)
        }
    }

    private func completed(_ sequence: Int, _ reply: ServiceReply, of parts: [QueuedTransaction.Part], isQuery: Bool) {
        let holdsRequests = parts.contains(where: \.usesConnection)
        guard case .outcome(.transaction(let outcomes?)) = reply, let interpreter else {
            if holdsRequests { isGathering = false }
            return completed(sequence, reply, isQuery: isQuery)
        }
        var missing: [(index: Int, reply: GatheredReply)] = []
        // What does not concern keys is done once the rest has happened.
        let replies = parts.indices.map { index -> TransactionReply in
            switch parts[index] {
            case .command(_, let form): .outcome(form)
            case .reply(let reply): .known(reply)
            case .publication(let publication): .known(.integer(Int64(gateway.publish(publication))))
            case .other(let request): .known(request.with { arguments in interpreter.reply(to: arguments) { missing.append((index, $0)) } })
            }
        }
        func finish(_ replies: [TransactionReply]) {
            if holdsRequests { isGathering = false }
            completed(sequence, .transaction(outcomes, replies), isQuery: isQuery)
        }
        guard !missing.isEmpty else { return finish(replies) }
        var (all, missingCount) = (replies, missing.count)
        for (index, gathered) in missing {
            gathered.completion = { reply in
                all[index] = .known(reply)
                missingCount -= 1
                if missingCount == 0 { finish(all) }
            }
        }
    }

    // MARK: - Scripts

    /// Carries out a transaction as a procedure.
    private func run(_ queued: QueuedTransaction, _ action: Action, _ client: ClientState) {
        let own: [CopiedArguments?] = queued.requests.map { TransactionQueue.needsConnection($0) ? $0 : nil }
        let keys: [Key] = queued.keys + client.watched.map(\.key)
        let isLocal: Bool = gateway.service.placement(of: queued.keys) == .oneShard
        let procedure = Procedure(
            watched: client.watched, requests: zip(queued.requests, own).map { $1 == nil ? $0.all : [Bytes("PING".utf8)] },
            sources: queued.sources, database: client.database, isTransaction: true, replyVersion: UInt8(client.version.rawValue),
            keys: isLocal ? queued.keys.prefix(1) + client.watched.map(\.key) : keys, user: client.restrictedName)
        let listsKeys: Bool = gateway.service.shardCount > 1 && queued.concernsAllKeys
        guard let sequence = begin(action, listsKeys ? .alone : kind(of: procedure), .transaction, client) else { return }
        client.unwatch()
        if own.contains(where: { $0 != nil }) { (connectionRequests, isGathering) = ((sequence, own), true) }
        take(procedure, sequence, client)
    }

    /// Returns true if the procedure was a transaction that has happened, and has requests that need the connection. They are carried out now.
    /// A `PING` has stood in for each. `reply` is in RESP.
    func completesTransaction(_ sequence: Int, with reply: Bytes?) -> Bool {
        guard connectionRequests?.sequence == sequence, let requests = connectionRequests.take()?.requests else { return false }
        guard let items = reply.flatMap(WrittenReplies.items), items.count == requests.count else {
            isGathering = false
            return false
        }
        let parts: [QueuedTransaction.Part] = zip(requests, items).map { $0.map(QueuedTransaction.Part.other) ?? .reply(.written($1)) }
        completed(sequence, .outcome(.transaction([])), of: parts, isQuery: false)
        return true
    }

    /// The client's ACL rules may have changed while the request waited, so its user is looked up only now.
    private func procedure(_ request: ProcedureRequest, _ client: ClientState) -> Procedure {
        Procedure(
            requests: [request.words], sources: request.source.map { [$0] } ?? [], database: client.database,
            replyVersion: UInt8(client.version.rawValue), keys: request.keys, user: client.restrictedName)
    }

    /// Compiles one after the other, and then stores them together.
    private func loadLibraries(
        _ sources: ArraySlice<Bytes>, after loaded: [FunctionLibrary], _ policy: LibraryChange.Policy, answersName: Bool, _ sequence: Int
    ) {
        guard let engine = gateway.scripts.engine else { return completed(sequence, .error("ERR this node runs no scripts")) }
        guard let source = sources.first else {
            gateway.service.execute(.command(.mutation(.changeLibraries(.load(loaded, policy))))) { [self] reply in
                guard reply == .outcome(.done) else { return completed(sequence, reply, isQuery: false) }
                completed(sequence, answersName ? .string(loaded.first?.name) : .ok)
            }
            return
        }
        engine.library(source, on: gateway.eventLoop).assumeIsolated().whenSuccess { [self] in
            switch $0 {
            case .error(let error): completed(sequence, .written(error))
            case .library(let library):
                loadLibraries(sources.dropFirst(), after: loaded + [library], policy, answersName: answersName, sequence)
            }
        }
    }

    // MARK: - Tracking

    private func take(_ procedure: Procedure, _ sequence: Int, _ client: ClientState) {
        var procedure: Procedure = procedure
        if let mode = client.tracking {
            procedure.tracker = mode.tracker
            ring.track(TrackedCommand(running: procedure, client, gateway), of: sequence)
        }
        order.take(procedure, sequence)
    }

    /// Writes the invalidations that follow a reply.
    func invalidate(after command: TrackedCommand, _ client: ClientState) {
        for keys in command.invalidations(client, gateway) {
            guard let mode = client.tracking else { return }
            if mode.redirect == nil, client.version == .resp3 {
                output.newest.write(.invalidation(of: keys), as: .resp3)
            } else {
                gateway.withClients { $0.invalidate(keys, for: client.id) }
            }
        }
    }

    // MARK: - Messages from other clients

    func push(_ message: Reply) {
        var bytes = ByteBuffer()
        bytes.write(message, as: client?.version ?? .resp2)
        push(bytes)
    }

    /// Sends a message that the client has subscribed to, between its replies.
    func push(_ message: ByteBuffer) {
        guard context != nil, !flow.isLastTaken else { return }
        if replyBytes + message.readableBytes > SharedBound.uncountedBytes {
            countHeld()
            let isWithinBound = replyBytes + message.readableBytes <= gateway.limits.subscriberBytesMax
            guard isWithinBound, hasRoom(for: message.readableBytes) else { return cutOff() }
        }
        output.newest.writeImmutableBuffer(message)
        output.cut()
        scheduleProcessing()
    }

    /// The client does not keep up with the messages. Those that wait are still sent, and then why no more come.
    private func cutOff() {
        gateway.counters.cutSubscribers += 1
        if let client { gateway.unsubscribeFromAll(client) }
        end(with: "ERR more than \(gateway.limits.subscriberBytesMax) bytes of messages were waiting for this client: it has missed some")
        scheduleProcessing()
    }
}

extension ServiceRequest {
    fileprivate var keys: [Key] {
        if case .command(let command) = self { command.keys.all } else if case .localQuery(let query) = self { query.keys.all } else { [] }
    }
}
