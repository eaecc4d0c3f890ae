import KeyValue
import Sharding
import Synchronization

extension RequestError {
    static let noScript = RequestError("NOSCRIPT No matching script. Please use EVAL.")
}

extension CommandInterpreter {
    /// `EVAL source count key … argument …`, or `EVALSHA hash …`
    func evaluate(_ arguments: Arguments, _ reference: Script.Reference) throws(RequestError) -> Action {
        let request = try request(arguments, reference)
        return .procedure(
            Procedure(
                requests: [request.all], database: client.database, replyVersion: UInt8(client.version.rawValue), keys: request.keys,
                user: client.restrictedName))
    }

    /// The leader computes the result, as it does for a script.
    func compute(_ command: CommandSpecification, _ arguments: Arguments) throws(RequestError) -> Action {
        .procedure(
            Procedure(
                requests: [CopiedArguments(arguments).all], database: client.database, replyVersion: UInt8(client.version.rawValue),
                keys: try computedKeys(command, arguments)))
    }

    func computedKeys(_ command: CommandSpecification, _ arguments: Arguments) throws(RequestError) -> [[UInt8]] {
        try command.usedKeys(arguments).map { (place) throws(RequestError) in try gateway.parser.key(arguments, place.index) }
    }

    /// A script's request as its leader gets it, with the source, and its keys as they are stored.
    func request(_ arguments: Arguments, _ reference: Script.Reference) throws(RequestError) -> (all: [[UInt8]], keys: [[UInt8]]) {
        var call = try Script.Call(arguments, reference)
        switch reference {
        case .source: gateway.remember(call.source)
        case .hash:
            let hash = call.source.map { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) ? $0 + 32 : $0 }
            guard let source = gateway.script(of: hash) else { throw .noScript }
            call.source = source
        }
        for key in call.keys where key.count > gateway.settings.keyBytesMax {
            throw RequestError("ERR key of \(key.count) bytes is over the limit of \(gateway.settings.keyBytesMax) (key-bytes)")
        }
        let name = Array((reference.isReadOnly ? "EVAL_RO" : "EVAL").utf8)
        let all = [name, call.source, Array(String(call.keys.count).utf8)] + call.keys + call.arguments
        let (byteCount, bound) = (all.reduce(0) { $0 + $1.count + 3 }, gateway.limits.commandBytesMax)
        guard byteCount <= bound else { throw RequestError("ERR a script's call of \(byteCount) bytes is over the limit of \(bound)") }
        return (all, call.keys.map(client.database.stored))
    }

    func scriptsExist(_ arguments: Arguments) -> Action {
        .reply(
            .array(
                (2..<arguments.count).map { index in
                    .integer(gateway.script(of: Array(arguments.text(index).lowercased().utf8)) == nil ? 0 : 1)
                }))
    }

    /// `SCRIPT FLUSH [ASYNC | SYNC]`
    func forgetScripts(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count == 2 || arguments.count == 3 && (arguments.isWord(2, "ASYNC") || arguments.isWord(2, "SYNC")) else {
            throw RequestError("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
        }
        gateway.shared.scripts.withLock { $0.removeAll() }
        gateway.broadcast(.scriptsForgotten)
        return .reply(.ok)
    }

    func killScript() throws(RequestError) -> Action {
        guard gateway.hasRunningScripts else { throw RequestError("NOTBUSY No scripts in execution right now.") }
        gateway.killScripts()
        return .reply(.ok)
    }

    func showScript(_ arguments: Arguments) throws(RequestError) -> Action {
        guard let source = gateway.script(of: Array(arguments.text(2).lowercased().utf8)) else {
            throw .noScript
        }
        return .reply(.bulk(source))
    }
}
