import DecreeHashing
import DecreePaxos
import DecreeRESP
import DecreeRESPWriter
package import DecreeShardState
import NIOCore

package enum LibraryLoadResult: Sendable {
    case library(FunctionLibrary)
    /// The error, encoded in RESP.
    case error([UInt8])

    init(_ source: [UInt8], engine: ScriptEngine, machine: ScriptMachine) {
        do throws(RequestError) {
            let name = try Self.name(source)
            let caller = CompileTimeLimiter(engine)
            guard case .reply(let reply) = machine.loadLibrary(Script(source).body, hash: SHA1.hexDigest(source), for: caller) else {
                throw RequestError("ERR FUNCTION LOAD timeout, or too much memory")
            }
            var reader = ReplyReader()
            reply.withUnsafeBytes { reader.append($0) }
            guard case .array(let items)? = try? reader.next() else {
                self = .error(reply)
                return
            }
            guard !items.isEmpty else { throw RequestError("ERR No functions registered") }
            self = .library(FunctionLibrary(name: Array(name.utf8), source: source, functions: items.compactMap(Self.function)))
        } catch {
            self = .error(Reply.error(error.text).bytes(as: .resp2))
        }
    }

    private static func function(_ value: Reply) -> FunctionLibrary.Function? {
        guard case .array(let fields) = value, fields.count == 3, case .bulk(let name) = fields[0] else { return nil }
        let description: [UInt8]? = if case .bulk(let text) = fields[2] { text } else { nil }
        return FunctionLibrary.Function(name: name, isReadOnly: fields[1] == .bulk([UInt8(ascii: "r")]), description: description)
    }

    /// Parses the library's name from the first line: `#!lua name=mylib`
    private static func name(_ source: [UInt8]) throws(RequestError) -> String {
        guard source.starts(with: Array("#!".utf8)) else { throw RequestError("ERR Missing library metadata") }
        let line = String(decoding: source.dropFirst(2).prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
        let words = line.split(whereSeparator: \.isWhitespace)
        guard let engine = words.first, engine.lowercased() == "lua" else {
            throw RequestError("ERR Engine '\(line.prefix { !$0.isWhitespace })' not found")
        }
        var name: Substring?
        for word in words.dropFirst() {
            guard word.lowercased().hasPrefix("name=") else { throw RequestError("ERR Invalid metadata value given: \(word)") }
            guard name == nil else { throw RequestError("ERR Invalid metadata value, name argument was given multiple times") }
            let given = word.dropFirst(5)
            let isQuoted: Bool = given.count >= 2 && given.first == given.last && (given.first == "\"" || given.first == "'")
            name = isQuoted ? given.dropFirst().dropLast() : given
        }
        guard let name else { throw RequestError("ERR Library name was not given") }
        guard !name.isEmpty, name.allSatisfy({ $0.isASCII && ($0 == "_" || $0.isLetter || $0.isNumber) }) else {
            throw RequestError(
                "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long")
        }
        return String(name)
    }
}

/// The Lua callbacks for compiling a script or loading a library. They enforce a time limit, and refuse all commands.
final class CompileTimeLimiter: ScriptCallbacks {
    private let engine: ScriptEngine
    private let deadline: NIODeadline

    init(_ engine: ScriptEngine) {
        self.engine = engine
        deadline = engine.thread.now + .nanoseconds(engine.timeMax.nanoseconds)
    }

    func shouldStop(after steps: Int) -> Bool { engine.thread.now > deadline }
    func call(_ arguments: Arguments, version: ProtocolVersion) -> Reply { .error("ERR no command can be called here") }
    func mayCall(_ arguments: Arguments) -> CallPermission { .denied }
    func log(level: Int, _ text: String) { engine.log("function library: \(text)") }
}
