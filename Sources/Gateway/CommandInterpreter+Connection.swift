import KeyValue
import Replica
import Routing

/// Commands about the connection itself.
extension CommandInterpreter {
    func ping(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count <= 2 else { throw .wrongArity("ping") }
        // A subscriber would take any other reply for a message.
        if client.version == .resp2, client.isSubscriber {
            return .reply(.array([.text("pong"), .bulk(arguments.count == 2 ? arguments.copy(1) : [])]))
        }
        return .reply(arguments.count == 2 ? .bulk(arguments.copy(1)) : .simple("PONG"))
    }

    /// `HELLO [version [AUTH user password] [SETNAME name]]`
    func hello(_ arguments: Arguments) throws(RequestError) -> Action {
        var version = client.version
        var name: String?
        var user = client.user
        var hasAuthenticated = false
        if arguments.count > 1 {
            guard let number = arguments.integer(1) else { throw RequestError("ERR Protocol version is not an integer or out of range") }
            guard let spoken = ProtocolVersion(rawValue: number) else { throw RequestError("NOPROTO unsupported protocol version") }
            version = spoken
        }
        var index = 2
        while index < arguments.count {
            if arguments.isWord(index, "AUTH"), index + 2 < arguments.count {
                user = try self.user(named: arguments.text(index + 1), password: arguments[index + 2], by: "HELLO")
                hasAuthenticated = true
                index += 3
            } else if arguments.isWord(index, "SETNAME"), index + 1 < arguments.count {
                name = try Self.name(arguments, index + 1)
                index += 2
            } else {
                throw RequestError("ERR Syntax error in HELLO option '\(arguments.text(index))'")
            }
        }
        guard let user else {
            throw RequestError(
                "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"
            )
        }
        if hasAuthenticated { logIn(user) }
        client.version = version
        if let name { client.name = name }
        return .reply(
            .map([
                .text("server"), .text("redis"),
                .text("version"), .text(Gateway.redisVersion),
                .text("proto"), .integer(version.rawValue),
                .text("id"), .integer(Int64(client.id)),
                .text("mode"), .text("standalone"),
                .text("role"), .text("master"),
                .text("modules"), .array([]),
            ]))
    }

    func reset() -> Action {
        gateway.unsubscribeFromAll(client)
        gateway.stopMonitoring(client)
        if client.tracking != nil { gateway.track(client, nil) }
        // No message may follow the reply.
        gateway.sendPushes()
        client.reset()
        client.user = gateway.users.unnamed
        return .reply(.simple("RESET"))
    }

    /// `WAIT replicas timeout`: a write is answered once a majority holds it.
    func waitForReplicas(_ arguments: Arguments) throws(RequestError) -> Action {
        guard try arguments.number(at: 1) >= 0 else { throw .notAnInteger }
        guard let timeout = arguments.integer(2) else { throw RequestError("ERR timeout is not an integer or out of range") }
        guard timeout >= 0 else { throw RequestError("ERR timeout is negative") }
        return .acknowledged(.integer(Int64(gateway.service.replicasOfEachWrite)))
    }

    func readLocally(_ isLocal: Bool) -> Action {
        client.readsLocally = isLocal
        return .reply(.ok)
    }

    func select(_ arguments: Arguments) throws(RequestError) -> Action {
        client.database = try database(arguments)
        return .reply(.ok)
    }

    func database(_ arguments: Arguments) throws(RequestError) -> Database {
        guard let database = Database(try arguments.number(at: 1)) else { throw .noDatabase }
        return database
    }

    /// `CLIENT LIST [TYPE type | ID id [id …]]`
    func clientList(_ arguments: Arguments) throws(RequestError) -> Action {
        if arguments.count == 2 { return gateway.listClients() }
        if arguments.isWord(2, "TYPE"), arguments.count == 4 {
            return gateway.listClients(where: try Self.clients(ofType: arguments.text(3)))
        }
        guard arguments.isWord(2, "ID"), arguments.count > 3 else { throw .syntax }
        var ids = Set<UInt64>()
        for index in 3..<arguments.count {
            guard let id = arguments.integer(index), id > 0 else { throw RequestError("ERR Invalid client ID") }
            ids.insert(UInt64(id))
        }
        return gateway.listClients { [ids] in ids.contains($0.id) }
    }

    func setName(_ arguments: Arguments) throws(RequestError) -> Action {
        client.name = try Self.name(arguments, 2)
        return .reply(.ok)
    }

    /// `CLIENT SETINFO <LIB-NAME name | LIB-VER version>`
    func setInfo(_ arguments: Arguments) throws(RequestError) -> Action {
        if arguments.isWord(2, "LIB-NAME") {
            client.libraryName = try Self.printable(arguments, 3, "lib-name")
        } else if arguments.isWord(2, "LIB-VER") {
            client.libraryVersion = try Self.printable(arguments, 3, "lib-ver")
        } else {
            throw RequestError("ERR Unrecognized option '\(arguments.text(2))'")
        }
        return .reply(.ok)
    }

    func onOrOff(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.isWord(2, "ON") || arguments.isWord(2, "OFF") else { throw .syntax }
        return .reply(.ok)
    }

    private static func name(_ arguments: Arguments, _ index: Int) throws(RequestError) -> String {
        try printable(arguments, index, "Client names")
    }

    /// `CLIENT LIST` prints these names: they must not break its lines, nor grow without limit.
    private static func printable(_ arguments: Arguments, _ index: Int, _ noun: String) throws(RequestError) -> String {
        guard arguments[index].allSatisfy({ (UInt8(ascii: "!")...UInt8(ascii: "~")).contains($0) }) else {
            throw RequestError("ERR \(noun) cannot contain spaces, newlines or special characters.")
        }
        guard arguments[index].count <= 256 else { throw RequestError("ERR \(noun) cannot be longer than 256 bytes.") }
        return arguments.text(index)
    }
}
