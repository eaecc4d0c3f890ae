import DecreePaxos
import DecreeRESP
import DecreeRESPWriter

/// Commands that take effect together, and the way in which a client sends them.
struct Request {
    enum Way {
        /// A single command.
        case plain
        case transaction, script, loadedScript, function
        case scriptInTransaction
        /// A script that may use keys of several shards. A node takes such a script out of its pipeline, so its text differs from the other
        /// scripts'.
        case crossShardScript
        /// A script that seldom writes, so that nodes try it as a read.
        case readingScript
        /// A transaction that begins with a keyless command.
        case transactionWithEcho

        var isScripted: Bool { self != .plain && self != .transaction && self != .transactionWithEcho }
    }

    let way: Way
    let keys: [String]
    let commands: [[String]]
    /// Further features, which the commands and `way` do not imply.
    var features: [Feature] = []
    /// Parts of the errors that the client expects, besides those that any request may get during faults.
    var expectedErrors: [String] = []
    /// The bytes that are sent in place of `payloadWord`. All other words are text.
    var payload: [UInt8] = []

    static let payloadWord = "<payload>"

    /// A script that calls each command in ARGV. Each command is preceded by its number of words.
    private static let callEach = """
        local replies, at = {}, 1
        while at <= #ARGV do
            local count = tonumber(ARGV[at])
            replies[#replies + 1] = redis.call(unpack(ARGV, at + 1, at + count))
            at = at + count + 1
        end
        return replies
        """
    /// A read-only script. A node takes shortcuts for a script that it has never seen write.
    static let readingScript: String = "return redis.call('MGET', unpack(KEYS))[1]"
    static let loadedScript = "-- loaded\n" + callEach
    static let library = "#!lua name=ways\nredis.register_function('each', function(KEYS, ARGV)\n\(callEach)\nend)"

    init(_ way: Way, keys: [String], _ commands: [[String]]) {
        precondition(way != .plain || commands.count == 1, "a plain request is one command")
        self.way = way
        self.keys = keys
        self.commands = commands
    }

    /// A command whose first argument is its key.
    init(_ command: [String], _ way: Way = .plain) { self.init(way, keys: [command[1]], [command]) }

    init(keyless command: [String]) { self.init(.plain, keys: [], [command]) }

    init(script: String, keys: [String], _ arguments: [String] = [], features: [Feature] = []) {
        self.init(.plain, keys: keys, [["EVAL", script, "\(keys.count)"] + keys + arguments])
        self.features = features
    }

    func expecting(_ errors: String...) -> Request {
        var request = self
        request.expectedErrors += errors
        return request
    }

    func expects(_ error: String?) -> Bool { expectedErrors.contains { error?.contains($0) ?? false } }

    var allFeatures: [Feature] {
        let own: [Feature] =
            switch way {
            case .plain: []
            case .transaction, .transactionWithEcho: [.transaction]
            case .script, .loadedScript, .crossShardScript, .readingScript: [.script]
            case .function: [.function]
            case .scriptInTransaction: [.script, .transaction]
            }
        return (commands.prefix(4).flatMap(Feature.of) + features + own)
    }

    /// The commands as they are sent. `hash` is that of `loadedScript`.
    func sent(hash: String) -> [[String]] {
        var arguments: [String] { ["\(keys.count)"] + keys + commands.flatMap { ["\($0.count)"] + $0 } }
        return switch way {
        case .plain: commands
        case .readingScript: [["EVAL", "-- reading\n" + Self.callEach] + arguments]
        case .transaction: [["MULTI"]] + commands + [["EXEC"]]
        case .transactionWithEcho: [["MULTI"], ["ECHO", "echo"]] + commands + [["EXEC"]]
        case .script: [["EVAL", Self.callEach] + arguments]
        case .crossShardScript: [["EVAL", "-- spanning\n" + Self.callEach] + arguments]
        case .loadedScript: [["EVALSHA", hash] + arguments]
        case .function: [["FCALL", "each"] + arguments]
        case .scriptInTransaction: [["MULTI"], ["EVAL", Self.callEach] + arguments, ["EXEC"]]
        }
    }

    func bytes(of command: [String]) -> [UInt8] {
        Reply.strings(command.map { $0 == Self.payloadWord ? payload : Array($0.utf8) }).bytes(as: .resp2)
    }

    /// Extracts one value for each command from the replies to everything that was sent. If the whole request failed, returns only its
    /// error. Nil if a watched key has changed.
    func values(from replies: [Reply]) -> [Reply]? {
        if let error = replies.first(where: { $0.errorText != nil }) { return [error] }
        guard way != .plain, let last = replies.last else { return replies }
        guard case .array(let values) = last else { return nil }
        // Any other first reply is kept, so that the caller finds one value too many.
        if way == .transactionWithEcho, values.first?.text == "echo" { return Array(values.dropFirst()) }
        guard way == .scriptInTransaction, case .array(let inner)? = values.first else { return values }
        return inner
    }
}

/// What a client knows of a request afterwards.
struct Response {
    enum Fate {
        case done
        /// The request had no effect, and never will.
        case refused
        /// The request may have taken effect, or may still do so.
        case unknown
    }

    let fate: Fate
    /// One for each command, if the request is done.
    var values: [Reply] = []
    var error: String?
    /// Whether `EXEC` answered null.
    var isAborted = false
    let sentAt: Instant
    let answeredAt: Instant

    var isDone: Bool { fate == .done }
    var value: Reply { values.first ?? .null }
}

extension Reply {
    var errorText: String? { if case .error(let text) = self { text } else { nil } }
    var number: Int? { if case .integer(let number) = self { Int(number) } else { text.flatMap { Int($0) } } }

    /// All strings and numbers, in order, at any depth.
    var words: [String] {
        switch self {
        case .array(let items): items.flatMap(\.words)
        case .integer(let number): ["\(number)"]
        case .error(let text): ["-" + text]
        default: text.map { [$0] } ?? []
        }
    }
}
