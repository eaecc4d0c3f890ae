import DecreeCheckers
import DecreeCommands
import DecreeHashing
import DecreeLinearizability
import DecreePaxos
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import DecreeSharding

/// A command for one key, or for a pair of keys that are always written together.
struct ClientRequest {
    let input: KeyCommand
    let key: String
    var isPair = false
    var isLocal = false
    /// The value's TTL, in milliseconds.
    var timeToLive: Int64?
    /// The value is written by a transaction, if the key has not changed since it was watched.
    var watched: WatchedKey?
    /// An increment that the leader carries out as a procedure.
    var isProcedure = false
    /// The value is an element of a collection of this kind.
    var collection: Collection.Kind?

    /// The command's name in the statistics.
    var name: String {
        if watched != nil { return "EXEC" }
        if isProcedure { return "EVAL" }
        if timeToLive != nil { return "SET PX" }
        if let collection { return "\(collection) \(input == .get ? "read" : "write")" }
        return switch input {
        case .get: isPair ? "MGET" : isLocal ? "GET under READONLY" : "GET"
        case .set: isPair ? "MSET" : "SET"
        case .setIfAbsent: "SET NX"
        case .setIfEqual: "SET IFEQ"
        case .increment: "INCR"
        case .append: "APPEND"
        case .delete: "DEL"
        case .deleteIfEqual: "DELIFEQ"
        }
    }

    /// Whether a client may send the command again after an indefinite answer: the second execution then changes nothing, or only repeats
    /// the first.
    var canBeRepeated: Bool {
        switch input {
        case .get, .set, .setIfAbsent, .setIfEqual, .delete, .deleteIfEqual: true
        case .increment, .append: false
        }
    }

    /// Converts the service's reply to one that the checker understands. A transaction that finds a changed key counts as refused.
    func reply(_ reply: ServiceReply) -> ServiceReply {
        if let collection, case .outcome(let outcome) = reply { return .outcome(input.outcome(outcome, of: collection)) }
        if isProcedure, case .outcome(.value(let text?)) = reply, let number = Int64(String(decoding: text, as: UTF8.self)) {
            return .outcome(.integer(number))
        }
        // A leader refuses a script through the log. Any other error of a script is a violation.
        if isProcedure, case .outcome(.value(let bytes?)) = reply {
            let text = String(decoding: bytes.dropLast(2), as: UTF8.self)
            if text.hasPrefix("\0-BUSY ") { return .failed(.busy(String(text.dropFirst(7)))) }
            if text.hasPrefix("\0-DISKFULL ") { return .failed(.diskFull(String(text.dropFirst(11)))) }
        }
        guard watched != nil, case .outcome(let outcome) = reply else { return reply }
        return switch outcome {
        case .transaction(nil): .failed(.unavailable("the watched key has changed"))
        case .transaction(let outcomes?) where outcomes.count == 2 && outcomes[1] == .value(input.tag.map { [UInt8]($0.utf8) }):
            .outcome(outcomes[0])
        default: reply
        }
    }

    var serviceRequest: ServiceRequest {
        let key = [UInt8](key.utf8)
        if let collection { return .command(input.command(key: key, collection)) }
        if isProcedure { return .command(.mutation(.procedure(Procedure(requests: [CopiedArguments([key])], keys: [key])))) }
        if let watched, let value = input.tag {
            let commands: [Command] = [.mutation(.write(SetString(key: key, value: Bytes(value.utf8)))), .query(.get(key: key))]
            return .command(.mutation(.transaction(Transaction(conditions: [watched], commands: commands))))
        }
        if let timeToLive, let value = input.tag {
            return .command(.mutation(.write(SetString(key: key, value: Bytes(value.utf8), timeToLive: .milliseconds(timeToLive)))))
        }
        let command = (isPair ? input.pairCommand(key: self.key) : nil) ?? input.command(key: self.key)
        if isLocal, case .query(let query) = command { return .localReplicaQuery(query) }
        return .command(command)
    }
}

extension Simulation {
    /// Sends a request to a node, through its router. Returns the number of the call, or nil if the node's process can't take commands now.
    @discardableResult
    func ask(_ request: ClientRequest, at node: SimulatedNode, then: ((ServiceReply) -> Void)? = nil) -> Int? {
        guard let process = node.activeProcess, let router = process.anyRouter else { return nil }
        let isStale = process.router == nil
        let number = calls.count
        append(request.input, request.key, isLocal: request.isLocal, at: node, process)
        // Wall clocks differ by up to 100 ms, plus a few percent of the time since they were set. A new leader may use another node's time,
        // and be a round trip ahead.
        calls[number].lifetime = request.timeToLive.map { .milliseconds(max(0, $0 * 95 / 100 - 300)) }
        note("\(node.id) ← #\(number) \(request.input) \(request.key)\(request.isLocal ? " locally" : "")")
        process.perform { [unowned process, unowned self] in
            router.execute(request.serviceRequest) { answer in
                let isElsewhere = isStale && answer == .outcome(.failed(.keysElsewhere))
                if isElsewhere { self.count("refused for a stale map") }
                let reply = isElsewhere ? ServiceReply.failed(.unavailable("the keys have moved")) : request.reply(answer)
                if process.isOver { return self.fail("answers: #\(number) is answered by a process that has ended") }
                self.answered(number, reply)
                self.tally(reply, request.name, isLocal: request.isLocal)
                then?(reply)
            }
        }
        return number
    }

    /// Reads a key's value, and which command wrote it. Calls `then` only if there is an answer. Returns false if nothing could be asked.
    func watch(_ key: String, at node: SimulatedNode, then: @escaping (WatchedKey, String?) -> Void) -> Bool {
        guard let process = node.activeProcess, let router = process.router else { return false }
        let name = [UInt8](key.utf8)
        let reads = Transaction(conditions: [], commands: [.query(.modifiedSlots(keys: [name])), .query(.get(key: name))])
        process.perform { [unowned self] in
            router.execute(.command(.query(.transaction(reads)))) { reply in
                guard case .outcome(.transaction(let outcomes?)) = reply, outcomes.count == 2, case .integers(let slots) = outcomes[0],
                    case .value(let value) = outcomes[1], let slot = slots.first
                else { return self.after(.milliseconds(50)) { then(WatchedKey(key: name, modifiedSlot: 0), nil) } }
                // The client gets the reply later, outside the node's event loop.
                self.after(.milliseconds(1)) {
                    then(WatchedKey(key: name, modifiedSlot: UInt64(slot ?? 0)), value.map { String(decoding: $0, as: UTF8.self) })
                }
            }
        }
        return true
    }

    func change(_ libraries: LibraryChange, at node: SimulatedNode) {
        guard let process = node.activeProcess, let router = process.router else { return }
        process.perform { router.execute(.command(.mutation(.changeLibraries(libraries)))) { _ in } }
    }

    func append(_ input: KeyCommand, _ key: String, isLocal: Bool, at node: SimulatedNode, _ process: NodeProcess) {
        calls.append(
            ClientCall(number: calls.count, node: node.id, boot: process.number, key: key, input: input, isLocal: isLocal, invokedAt: now))
        if isLocal, let ordinal = cluster.ordinal(owning: Array(key.utf8)) {
            calls[calls.count - 1].isForwarded = process.shards[ordinal].server.forwardsLocalReadsToLeader
        }
        if let tag = input.tag { attempts[tag, default: 0] += 1 }
    }

    func tally(_ reply: ServiceReply, _ name: String, isLocal: Bool) {
        switch reply {
        case .outcome:
            statistics.commands[name, default: 0] += 1
            if isLocal { statistics.localReads += 1 } else { statistics.commandsAcknowledged += 1 }
        case .failed(let failure):
            if failure.isDefinitelyNotApplied { statistics.definiteFailures += 1 } else { statistics.indeterminateFailures += 1 }
        }
    }

    func answered(_ number: Int, _ reply: ServiceReply) {
        if calls[number].reply != nil { fail("answers: #\(number) is answered twice") }
        calls[number].reply = reply
        calls[number].answeredAt = now
        calls[number].mayBeStale = calls[number].isRead && mayReadsBeStale
        note("\(calls[number].node) → #\(number) \(reply)")
        mix(UInt64(number))
        switch reply {
        case .outcome(let outcome):
            mix(Checksum.of(outcome.bytes))
            checkIsDurable(calls[number])
        case .failed(let failure): mix("\(failure)")
        }
    }

    /// The calls for keys of one shard.
    func calls(ofShard ordinal: Int) -> [ClientCall] { calls.filter { cluster.ordinal(owning: [UInt8]($0.key.utf8)) == ordinal } }

    /// The letter that the shard's keys begin with.
    func letter(ofShard ordinal: Int) -> String { String(decoding: cluster.shards[ordinal].keys.lower, as: UTF8.self) }
}
