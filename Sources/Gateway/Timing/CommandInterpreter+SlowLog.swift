import Synchronization

/// `SLOWLOG`: the commands of this node's clients that took long.
extension CommandInterpreter {
    /// `SLOWLOG GET [count]`; -1 is all.
    func slowCommands(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count <= 3 else { throw .wrongArity("slowlog|get") }
        let count = arguments.count == 3 ? try arguments.number(at: 2) : 10
        guard count >= -1 else { throw RequestError("ERR count should be greater than or equal to -1") }
        let entries = gateway.shared.slowLog.withLock { $0.entries }
        return .reply(
            .array(
                entries.prefix(count < 0 ? entries.count : Int(clamping: count)).map { entry in
                    .array([
                        .integer(entry.number), .integer(entry.seconds), .integer(entry.microseconds),
                        .array(entry.arguments.map { .bulk($0) }), .text(entry.address), .text(entry.name),
                    ])
                }))
    }

    func forgetSlowCommands() -> Action {
        gateway.shared.slowLog.withLock { $0.reset() }
        return .reply(.ok)
    }

    /// Sets one of the slow log's settings. False if `name` is none of them.
    static func change(_ slowLog: inout SlowLog.Settings, _ name: String, _ number: Int64?) throws(RequestError) -> Bool {
        let (least, most): (Int64, Int64)
        switch name {
        case "slowlog-log-slower-than": (least, most) = (-1, .max / 1000)
        case "slowlog-max-len": (least, most) = (0, Int64(SlowLog.lengthMax))
        default: return false
        }
        guard let number, least...most ~= number else {
            throw RequestError(
                "ERR CONFIG SET failed (possibly related to argument '\(name)') - argument must be between \(least) and \(most) inclusive")
        }
        if name == "slowlog-max-len" { slowLog.length = Int(number) } else { slowLog.thresholdMicroseconds = number < 0 ? nil : number }
        return true
    }
}

extension CommandTable {
    static let slowLog: [CommandSpecification] = [
        .init(
            "slowlog", .container, arity: -2, [], .server, categories: [], since: "2.2.12", "A container for commands about slow commands.",
            subcommands: [
                .init(
                    "slowlog|get", .slowLogGet, arity: -2, [.admin, .loading, .stale], .server, tips: [.askAllNodes, .anyOutput],
                    since: "2.2.12", complexity: "O(N)", "Returns the latest commands that took long, the newest first."),
                help("slowlog", .server, since: "6.2.0"),
                .init(
                    "slowlog|len", .slowLogLength, arity: 2, [.admin, .loading, .stale], .server, tips: [.askAllNodes, .sum, .anyOutput],
                    since: "2.2.12", "Returns how many commands are in the slow log."),
                .init(
                    "slowlog|reset", .slowLogReset, arity: 2, [.admin, .loading, .stale], .server, tips: [.askAllNodes, .allSucceed],
                    since: "2.2.12", complexity: "O(N)", "Forgets the commands in the slow log."),
            ])
    ]
}
