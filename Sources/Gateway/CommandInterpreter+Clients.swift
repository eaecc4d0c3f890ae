import KeyValue
import Loops
import NIOCore
import Replica
import Synchronization

/// Commands about the connections of this node.
extension CommandInterpreter {
    /// `CLIENT KILL address`, or `CLIENT KILL <ID id | TYPE type | USER name | ADDR address | LADDR address | SKIPME yes|no> …`
    func killClients(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count > 3 else {
            let address = arguments.text(2)
            return kill(where: { $0.remoteAddress == address }, reply: { $0 > 0 ? .ok : .error("ERR No such client") })
        }
        var sparesSelf = true
        var isWanted: [ClientFilter] = []
        for index in stride(from: 2, to: arguments.count, by: 2) {
            guard index + 1 < arguments.count else { throw .syntax }
            let value = arguments.text(index + 1)
            if arguments.isWord(index, "ID") {
                guard let id = arguments.integer(index + 1), id > 0 else { throw RequestError("ERR client-id should be greater than 0") }
                isWanted.append { $0.id == UInt64(id) }
            } else if arguments.isWord(index, "MAXAGE") {
                guard let age = arguments.integer(index + 1), age > 0, age < Int64.max / 1_000_000_000 else {
                    throw RequestError("ERR maxage is not an integer or out of range")
                }
                let since = gateway.eventLoop.now - .seconds(age)
                isWanted.append { $0.connectedAt <= since }
            } else if arguments.isWord(index, "TYPE") {
                isWanted.append(try Self.clients(ofType: value))
            } else if arguments.isWord(index, "USER") {
                guard gateway.users[value] != nil else { throw RequestError("ERR No such user '\(value)'") }
                isWanted.append { $0.user?.name == value }
            } else if arguments.isWord(index, "ADDR") {
                isWanted.append { $0.remoteAddress == value }
            } else if arguments.isWord(index, "LADDR") {
                isWanted.append { $0.localAddress == value }
            } else if arguments.isWord(index, "SKIPME"), ["yes", "no"].contains(value.lowercased()) {
                sparesSelf = value.lowercased() == "yes"
            } else {
                throw .syntax
            }
        }
        if sparesSelf { isWanted.append { [own = client.id] in $0.id != own } }
        return kill(where: { [isWanted] other in isWanted.allSatisfy { $0(other) } }, reply: { .integer(Int64($0)) })
    }

    /// `reply` is told how many there were. A client that ends itself still gets the reply.
    private func kill(where isWanted: @escaping ClientFilter, reply: @escaping (Int) -> Reply) -> Action {
        .gathering(isLast: isWanted(client)) { completion in
            gateway.gather { [own = client.id] gateway -> Int in
                let found = gateway.connections.filter { $0.client.map(isWanted) ?? false }
                for handler in found where handler.client?.id != own { handler.closeNow() }
                return found.count
            } completion: { counts in
                completion(reply(counts.reduce(0, +)))
            }
        }
    }

    static func clients(ofType text: String) throws(RequestError) -> ClientFilter {
        switch text.lowercased() {
        case "normal": { !$0.isSubscriber }
        case "pubsub": { $0.isSubscriber }
        case "master", "replica", "slave": { _ in false }
        default: throw RequestError("ERR Unknown client type '\(text)'")
        }
    }

    /// `CLIENT PAUSE milliseconds [WRITE | ALL]`
    func pauseClients(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count <= 4 else { throw .syntax }
        guard let span = arguments.integer(2), span < Int64.max / 1_000_000 else {
            throw RequestError("ERR timeout is not an integer or out of range")
        }
        guard span >= 0 else { throw RequestError("ERR timeout is negative") }
        guard arguments.count == 3 || arguments.isWord(3, "WRITE") || arguments.isWord(3, "ALL") else {
            throw RequestError("ERR CLIENT PAUSE mode must be WRITE or ALL")
        }
        gateway.pause(for: .milliseconds(span), onlyWrites: arguments.count == 4 && arguments.isWord(3, "WRITE"))
        return .reply(.ok)
    }

    func unpauseClients() -> Action {
        gateway.endPause()
        return .reply(.ok)
    }

    /// `CLIENT UNBLOCK id [TIMEOUT | ERROR]`
    func unblockClient(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count == 3 || arguments.count == 4 && (arguments.isWord(3, "TIMEOUT") || arguments.isWord(3, "ERROR")) else {
            throw .syntax
        }
        let id = try arguments.number(at: 2)
        let withError = arguments.count == 4 && arguments.isWord(3, "ERROR")
        return .gathering { reply in
            gateway.gather { gateway in
                gateway.connection(UInt64(clamping: id))?.blocked?.unblock(withError: withError) ?? false
            } completion: { areUnblocked in
                reply(.integer(areUnblocked.contains(true) ? 1 : 0))
            }
        }
    }

    /// `CLIENT REPLY <ON | OFF | SKIP>`
    func setReplies(_ arguments: Arguments) throws(RequestError) -> Action {
        if arguments.isWord(2, "ON") {
            client.replies = .on
        } else if arguments.isWord(2, "OFF") {
            client.replies = .off
        } else if arguments.isWord(2, "SKIP") {
            // This command has no reply either.
            if client.replies != .off { client.replies = .skipping(2) }
        } else {
            throw .syntax
        }
        return .reply(.ok)
    }

    func resetStatistics() -> Action {
        gateway.onEveryLoop { gateway in
            gateway.counters = GatewayCounters()
            gateway.clock.resetTimes()
        }
        return .reply(.ok)
    }

    /// `CONFIG SET name value …`. What stands in the cluster file must be the same on all nodes, and is changed there.
    func setParameters(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count.isMultiple(of: 2) else { throw .wrongArity("config|set") }
        try gateway.shared.options.withLock { (options) throws(RequestError) in options = try changed(options, by: arguments) }
        gateway.sharedStateChanged()
        let options = gateway.options
        gateway.shared.slowLog.withLock { $0.shorten(to: options.slowLog.length) }
        gateway.withClients { $0.invalidate($0.tracking.surplus(over: options.trackedKeysMax)) }
        return .reply(.ok)
    }

    private func changed(_ options: SharedGateway.Options, by arguments: Arguments) throws(RequestError) -> SharedGateway.Options {
        let current = Dictionary(parameters, uniquingKeysWith: { $1 })
        var (options, names) = (options, Set<String>())
        for index in stride(from: 2, to: arguments.count, by: 2) {
            let (name, value) = (arguments.text(index).lowercased(), arguments.text(index + 1))
            guard let present = current[name] else {
                throw RequestError("ERR Unknown option or number of arguments for CONFIG SET - '\(arguments.prefix(index))'")
            }
            let failed = "ERR CONFIG SET failed (possibly related to argument '\(name)') - "
            guard names.insert(name).inserted else { throw RequestError(failed + "duplicate parameter") }
            if name == "maxclients" {
                guard let number = arguments.integer(index + 1), 1...Int64(gateway.limits.clientsMax) ~= number else {
                    throw RequestError(failed + "argument must be between 1 and \(gateway.limits.clientsMax) inclusive")
                }
                options.clientsMax = Int(number)
            } else if name == "tracking-table-max-keys" {
                guard let number = arguments.integer(index + 1), number >= 0 else {
                    throw RequestError(failed + "argument must be between 0 and \(Int.max) inclusive")
                }
                options.trackedKeysMax = Int(number)
            } else if name == "notify-keyspace-events" {
                guard let events = KeyspaceEvents(value) else {
                    throw RequestError(failed + "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")
                }
                options.keyspaceEvents = events
            } else if try Self.change(&options.slowLog, name, arguments.integer(index + 1))
                || options.encodings.set(name, arguments.integer(index + 1))
            {
                continue
            } else if value != present {
                throw RequestError(failed + "it can't be changed at run time; it is '\(present)'")
            }
        }
        return options
    }
}
