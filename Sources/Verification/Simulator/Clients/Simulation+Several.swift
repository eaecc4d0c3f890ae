import DecreeRESP
import DecreeCheckers
import DecreeCommands
import DecreeLinearizability
import DecreeReplica
import DecreeRouting
import DecreeShardState

/// One read of keys of several shards, with one key in each.
struct SeveralRequest {
    enum Kind: String { case read = "MGET", exist = "EXISTS" }

    let kind: Kind
    let keys: [String]
    var isLocal = false

    var input: ServiceRequest {
        let keys = keys.map { [UInt8]($0.utf8) }
        func read(_ read: any ReadOperation) -> ServiceRequest { isLocal ? .localReplicaQuery(.read(read)) : .command(.query(.read(read))) }
        return switch kind {
        case .read: read(GetStrings(keys: keys))
        case .exist: read(CountExisting(keys: keys))
        }
    }

    /// The part of the answer that concerns one key; nil if this can't be an answer to the command.
    func reply(_ reply: ServiceReply, at index: Int) -> ServiceReply? {
        switch (kind, reply) {
        case (_, .failed): return reply
        case (.read, .outcome(.values(let values))): return values.count == keys.count ? .outcome(.value(values[index])) : nil
        case (.exist, .outcome(.integer(0))): return .outcome(.value(nil))
        case (.exist, .outcome(.integer(let count))):
            return 1...Int64(keys.count) ~= count ? .failed(.unavailable("a count says nothing of one key's value")) : nil
        default: return nil
        }
    }
}

extension Simulation {
    /// Sends a request for several shards. The checks go by keys, so each part is recorded as a call of its own.
    func ask(_ request: SeveralRequest, at node: SimulatedNode, then: @escaping (ServiceReply) -> Void) -> Int? {
        guard let process = node.activeProcess, let router = process.router else { return nil }
        let first = calls.count
        for key in request.keys {
            append(.get, key, isLocal: request.isLocal, at: node, process)
            calls[calls.count - 1].isPart = true
        }
        note("\(node.id) ← #\(first) \(request.kind.rawValue) \(request.keys)\(request.isLocal ? " locally" : "")")
        process.perform { [unowned process, unowned self] in
            router.execute(request.input) { reply in
                if process.isOver { return self.fail("answers: #\(first) is answered by a process that has ended") }
                for index in request.keys.indices {
                    guard let part = request.reply(reply, at: index) else {
                        return self.fail("answers: #\(first), \(request.kind.rawValue) of several shards, is answered \(reply)")
                    }
                    self.answered(first + index, part)
                }
                self.tally(reply, "\(request.kind.rawValue) over shards", isLocal: request.isLocal)
                then(reply)
            }
        }
        return first
    }
}
