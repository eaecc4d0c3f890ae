import DecreeCommands
import DecreeRESP
import DecreeRows

/// An ACL selector: which commands a user may use, with which keys and channels.
struct ACLSelector: Hashable, Sendable {
    struct KeyPattern: Hashable, Sendable {
        let text: String
        let glob: Glob
        var access: KeyUse.Access

        static let allKeys = KeyPattern(text: "*", glob: Glob(Array("*".utf8)), access: .readWrite)

        var aclRuleText: String { (access == .readWrite ? "~" : access == .read ? "%R~" : "%W~") + text }
    }

    /// The commands that this selector allows, each identified by its `CommandSpecification` object. `commandRules` keeps the rules that
    /// produced this set, such as `+get`, for printing.
    private(set) var allowedCommandIDs: Set<ObjectIdentifier> = []
    private var commandRules = ["-@all"]
    /// The first arguments with which an otherwise forbidden command is allowed, in lower case. For example, `+select|0` allows only
    /// `SELECT 0`.
    private var allowedFirstArguments: [ObjectIdentifier: Set<Bytes>] = [:]
    private var keyPatterns: [KeyPattern] = []
    /// Whether the rule `~*` or `allkeys` was given, so that a request's keys need no check. The rules `%R~*` and `%W~*` together also
    /// allow all keys, but they do not set this flag.
    private(set) var allowsAllKeys = false
    private var channelPatterns: [String] = []
    /// The numbers of the allowed databases. Nil if all are allowed.
    private var allowedDatabases: Set<Int64>?

    static let unrestricted = ACLSelector(
        allowedCommandIDs: allCommands, commandRules: ["+@all"], keyPatterns: [.allKeys], allowsAllKeys: true, channelPatterns: ["*"]
    )

    /// The command rules as `ACL GETUSER` prints them. `keyRulesText` and `channelRulesText` do the same for keys and channels.
    var commandRulesText: String { commandRules.joined(separator: " ") }
    var keyRulesText: String { keyPatterns.map(\.aclRuleText).joined(separator: " ") }
    var channelRulesText: String { channelPatterns.map { "&" + $0 }.joined(separator: " ") }

    private var databaseRulesText: String? {
        allowedDatabases.map { $0.isEmpty ? "resetdbs" : "db=" + $0.sorted().map(String.init).joined(separator: ",") }
    }

    var allRulesText: String {
        // As in Redis, `resetchannels` precedes the channel patterns, to show that no other channel is allowed.
        let parts = [keyRulesText, allowsAllChannels ? "" : "resetchannels", channelRulesText, databaseRulesText ?? "", commandRulesText]
        return parts.filter { !$0.isEmpty }.joined(separator: " ")
    }

    private var allowsAllChannels: Bool { channelPatterns == ["*"] }
    var isUnrestricted: Bool { commandRules == ["+@all"] && allowsAllKeys && allowsAllChannels && allowedDatabases == nil }

    // MARK: - Applying ACL rules

    /// Applies one rule of `ACL SETUSER`, such as `+get` or `~cache:*`, to this selector.
    mutating func apply(_ rule: String) throws(ACLRuleError) {
        let word = rule.lowercased()
        let rest = String(rule.dropFirst())
        switch (word, rule.first) {
        case ("allcommands", _), ("+@all", _):
            allowedCommandIDs = Self.allCommands
            allowedFirstArguments = [:]
            commandRules = ["+@all"]
        case ("nocommands", _), ("-@all", _):
            allowedCommandIDs = []
            allowedFirstArguments = [:]
            commandRules = ["-@all"]
        case ("allkeys", _): try allowKeyPattern("*", .readWrite)
        case ("resetkeys", _):
            keyPatterns = []
            allowsAllKeys = false
        case ("allchannels", _), ("&*", _): channelPatterns = ["*"]
        case ("resetchannels", _): channelPatterns = []
        case ("alldbs", _): allowedDatabases = nil
        case ("resetdbs", _): allowedDatabases = []
        case _ where word.hasPrefix("db="):
            let numbers = word.dropFirst(3).split(separator: ",", omittingEmptySubsequences: false).map { Int64($0) }
            guard numbers.allSatisfy({ $0 ?? -1 >= 0 }) else { throw ACLRuleError("write db=0,1 with the numbers of databases") }
            allowedDatabases = Set(numbers.compactMap(\.self))
        case (_, "+"), (_, "-"): try applyCommandRule(String(decoding: Self.lowercased(rest.utf8), as: UTF8.self), rule.first == "+")
        case (_, "~"): try allowKeyPattern(rest, .readWrite)
        case (_, "%"):
            let uses: [String: KeyUse.Access] = ["R": .read, "W": .write, "RW": .readWrite, "WR": .readWrite]
            guard let tilde = rest.firstIndex(of: "~"), let use = uses[rest[..<tilde].uppercased()] else {
                throw ACLRuleError("write %R~pattern, %W~pattern or %RW~pattern")
            }
            try allowKeyPattern(String(rest[rest.index(after: tilde)...]), use)
        case (_, "&"):
            guard !allowsAllChannels else { throw ACLRuleError("all channels are allowed already: begin with resetchannels") }
            if !channelPatterns.contains(where: { $0.utf8.elementsEqual(rest.utf8) }) { channelPatterns.append(rest) }
        default: throw ACLRuleError("there is no such rule")
        }
    }

    /// Allows or forbids `subject`, which is a command such as `get`, a subcommand such as `client|list`, a category such as `@read`, or a
    /// command with a first argument such as `select|0`.
    private mutating func applyCommandRule(_ subject: String, _ isAllowed: Bool) throws(ACLRuleError) {
        let affected: [CommandSpecification]
        if subject.hasPrefix("@"), let category = CommandDescription.Category(rawValue: String(subject.dropFirst())) {
            affected = CommandTable.allWithSubcommands.filter { $0.categories.contains(category) }
        } else if let command = CommandTable.findByFullName(subject) {
            affected = [command] + command.subcommands
        } else if let (name, argument) = Self.commandAndFirstArgument(in: subject) {
            guard isAllowed else { throw ACLRuleError("a first argument can only be allowed: write -\(name) +\(name)|ARGUMENT") }
            guard !argument.isEmpty, !argument.contains(where: { $0 <= UInt8(ascii: " ") || $0 == UInt8(ascii: "|") }) else {
                throw ACLRuleError("write one first argument without spaces, as in +select|0")
            }
            if let command = CommandTable.findByFullName(name) {
                allowedFirstArguments[ObjectIdentifier(command), default: []].insert(argument)
            }
            affected = []
        } else {
            guard UnsupportedRedisCommands.contains(subject) else { throw ACLRuleError("there is no such command or category") }
            affected = []
        }
        let identifiers = affected.map(ObjectIdentifier.init)
        if isAllowed { allowedCommandIDs.formUnion(identifiers) } else { allowedCommandIDs.subtract(identifiers) }
        for identifier in identifiers { allowedFirstArguments[identifier] = nil }
        commandRules.removeAll { $0.dropFirst() == subject || $0.dropFirst().hasPrefix(subject + "|") }
        commandRules.append((isAllowed ? "+" : "-") + subject)
    }

    /// Splits the text of a rule such as `select|0` into the command and its first argument. Returns nil if there is no `|`, or if the text
    /// after it names a subcommand, as in `client|list`.
    private static func commandAndFirstArgument(in subject: String) -> (name: String, argument: Bytes)? {
        guard let bar = subject.firstIndex(of: "|"), !subject.hasPrefix("@"), !UnsupportedRedisCommands.contains(subject) else {
            return nil
        }
        let name = String(subject[..<bar])
        guard CommandTable.findByFullName(name)?.subcommands.isEmpty ?? UnsupportedRedisCommands.contains(name) else { return nil }
        return (name, Bytes(subject[bar...].utf8.dropFirst()))
    }

    /// Converts ASCII letters to lower case and leaves all other bytes alone, as Redis does.
    private static func lowercased(_ bytes: some Sequence<UInt8>) -> Bytes {
        bytes.map { UInt8(ascii: "A")...UInt8(ascii: "Z") ~= $0 ? $0 + 32 : $0 }
    }

    private mutating func allowKeyPattern(_ pattern: String, _ use: KeyUse.Access) throws(ACLRuleError) {
        if pattern == "*", use == .readWrite {
            keyPatterns = [.allKeys]
            allowsAllKeys = true
        } else if allowsAllKeys {
            throw ACLRuleError("all keys are allowed already: begin with resetkeys")
        } else if let same = keyPatterns.firstIndex(where: { $0.text.utf8.elementsEqual(pattern.utf8) }) {
            // Merge the access of rules with an identical pattern, as Redis does: `%R~a*` and `%W~a*` give `~a*`. Patterns that only
            // overlap stay separate.
            keyPatterns[same].access.formUnion(use)
        } else {
            keyPatterns.append(KeyPattern(text: pattern, glob: Glob(Array(pattern.utf8)), access: use))
        }
    }

    private static let allCommands = Set(CommandTable.allWithSubcommands.map(ObjectIdentifier.init))

    // MARK: - Checking a request's permissions

    /// Returns the first command, database, key or channel of the request that this selector forbids, or nil if it allows the request.
    func denial(of command: CommandSpecification, _ arguments: Arguments, in database: Database) -> ACLDenial? {
        // Commands flagged `noAuth`, such as `AUTH`, `HELLO` and `QUIT`, are always allowed, so that any client can log in and leave.
        guard
            allowedCommandIDs.contains(ObjectIdentifier(command)) || command.flags.contains(.noAuth)
                || allowsFirstArgument(of: command, arguments)
        else { return .command(command.name) }
        if let allowedDatabases,
            let denied = Self.usedDatabases(of: command, arguments, in: database).first(where: { !allowedDatabases.contains($0) })
        {
            return .database(denied)
        }
        if !allowsAllKeys {
            let used = command.usedKeys(arguments)
            if let denied = used.uses.first(where: { !allowsKey($0.key, $0.access) }) { return .key(denied.key) }
            if let pattern = used.patterns.first, !keyPatterns.contains(where: { $0.text == "*" && $0.access.contains(.read) }) {
                return .key(pattern)
            }
        }
        if !allowsAllChannels {
            let (names, isPattern) = command.usedChannels(arguments)
            for index in names where !allowsChannel(arguments.copy(index), isPattern: isPattern) { return .channel(arguments.copy(index)) }
        }
        return nil
    }

    private func allowsFirstArgument(of command: CommandSpecification, _ arguments: Arguments) -> Bool {
        guard arguments.count > 1, let allowed = allowedFirstArguments[ObjectIdentifier(command)] else { return false }
        return allowed.contains { $0.count == arguments[1].count } && allowed.contains(Self.lowercased(arguments[1]))
    }

    /// Returns the numbers of the databases that the request uses. An argument that is not an integer is skipped here, because the command
    /// itself rejects it later.
    private static func usedDatabases(of command: CommandSpecification, _ arguments: Arguments, in database: Database) -> [Int64] {
        let own = [Int64(database.number)]
        switch command.name {
        case "select", "swapdb": return (1..<arguments.count).compactMap(arguments.integer)
        case "flushall": return Array(0..<Int64(Database.count))
        case "move": return own + [arguments.integer(2)].compactMap(\.self)
        case "copy": return own + (4..<max(arguments.count, 4)).filter { arguments.isWord($0 - 1, "DB") }.compactMap(arguments.integer)
        default: return command.dataCommand != nil || command.name == "watch" ? own : []
        }
    }

    func allowsKey(_ key: [UInt8], _ use: KeyUse.Access) -> Bool {
        keyPatterns.contains { $0.access.isSuperset(of: use) && $0.glob.matches(key) }
    }

    /// Whether the user may use a channel, or subscribe to a pattern. A pattern has to equal an allowed pattern exactly, because any other
    /// one might also match forbidden channels.
    private func allowsChannel(_ name: [UInt8], isPattern: Bool) -> Bool {
        channelPatterns.contains { isPattern ? Array($0.utf8) == name : Glob(Array($0.utf8)).matches(name) }
    }
}
