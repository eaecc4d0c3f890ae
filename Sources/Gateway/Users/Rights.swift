import KeyValue

/// Which commands may be used, with which keys and channels.
struct Rights: Hashable, Sendable {
    /// What a command does with a key's value.
    struct KeyUse: OptionSet, Hashable, Sendable {
        let rawValue: UInt8
        static let read = KeyUse(rawValue: 1)
        static let write = KeyUse(rawValue: 2)
        static let both: KeyUse = [.read, .write]
    }

    struct KeyPattern: Hashable, Sendable {
        let text: String
        let glob: Glob
        var use: KeyUse

        var rule: String { (use == .both ? "~" : use == .read ? "%R~" : "%W~") + text }
    }

    /// What a request needs and its user may not do.
    enum Denial: Hashable, Sendable {
        case command(String)
        case key([UInt8])
        case channel([UInt8])
    }

    /// The commands that are allowed, and the rules that led to them, in order.
    private var commands: Set<ObjectIdentifier> = []
    private var commandRules = ["-@all"]
    private var keys: [KeyPattern] = []
    /// A rule has said so in one piece: `~*` or `allkeys`.
    private(set) var allowsAllKeys = false
    private var channels: [String] = []

    static let everything: Rights = {
        var rights = Rights()
        rights.allowAllCommands(true)
        rights.allowAllKeys()
        rights.allowAllChannels()
        return rights
    }()

    /// Commands, keys and channels in the form of Redis.
    var commandText: String { commandRules.joined(separator: " ") }
    var keyText: String { keys.map(\.rule).joined(separator: " ") }
    var channelText: String { channels.map { "&" + $0 }.joined(separator: " ") }

    var text: String {
        // A list of channels says that it is complete.
        let parts = [keyText, allowsAllChannels ? "" : "resetchannels", channelText, commandText]
        return parts.filter { !$0.isEmpty }.joined(separator: " ")
    }

    private var allowsAllChannels: Bool { channels == ["*"] }
    var isUnrestricted: Bool { commandRules == ["+@all"] && allowsAllKeys && allowsAllChannels }

    // MARK: - Rules

    mutating func allowAllCommands(_ isAllowed: Bool) {
        commands = isAllowed ? Self.allCommands : []
        commandRules = [isAllowed ? "+@all" : "-@all"]
    }

    /// `subject` is a command such as `get`, a subcommand such as `client|list`, or a category such as `@read`. Returns false if there is
    /// none.
    mutating func allow(_ subject: String, _ isAllowed: Bool) -> Bool {
        let subject = subject.lowercased()
        if subject == "@all" {
            allowAllCommands(isAllowed)
            return true
        }
        let affected: [CommandSpecification]
        if subject.hasPrefix("@") {
            guard let category = CommandSpecification.Category(rawValue: String(subject.dropFirst())) else { return false }
            affected = CommandTable.withSubcommands.filter { $0.categories.contains(category) }
        } else {
            guard let command = CommandTable.named(subject) else { return false }
            affected = [command] + command.subcommands
        }
        let identifiers = affected.map(ObjectIdentifier.init)
        if isAllowed { commands.formUnion(identifiers) } else { commands.subtract(identifiers) }
        commandRules.removeAll { $0.dropFirst() == subject || $0.dropFirst().hasPrefix(subject + "|") }
        commandRules.append((isAllowed ? "+" : "-") + subject)
        return true
    }

    mutating func allowAllKeys() { (keys, allowsAllKeys) = ([KeyPattern(text: "*", glob: Glob(Array("*".utf8)), use: .both)], true) }
    mutating func forbidAllKeys() { (keys, allowsAllKeys) = ([], false) }

    /// Returns false behind a pattern for all keys, since it would change nothing.
    mutating func allowKeys(_ pattern: String, _ use: KeyUse) -> Bool {
        if pattern == "*", use == .both {
            allowAllKeys()
            return true
        }
        guard !allowsAllKeys else { return false }
        // As in Redis, rules for the same pattern add up, and those for patterns that only overlap do not.
        if let same = keys.firstIndex(where: { $0.text.utf8.elementsEqual(pattern.utf8) }) {
            keys[same].use.formUnion(use)
        } else {
            keys.append(KeyPattern(text: pattern, glob: Glob(Array(pattern.utf8)), use: use))
        }
        return true
    }

    mutating func allowAllChannels() { channels = ["*"] }
    mutating func forbidAllChannels() { channels = [] }

    mutating func allowChannels(_ pattern: String) -> Bool {
        if pattern == "*" {
            allowAllChannels()
            return true
        }
        guard !allowsAllChannels else { return false }
        if !channels.contains(pattern) { channels.append(pattern) }
        return true
    }

    private static let allCommands = Set(CommandTable.withSubcommands.map(ObjectIdentifier.init))

    // MARK: - Checks

    /// Nil if the request is allowed.
    func denial(of command: CommandSpecification, _ arguments: Arguments) -> Denial? {
        // These are how a connection begins and ends.
        guard commands.contains(ObjectIdentifier(command)) || command.flags.contains(.noAuth) else { return .command(command.name) }
        if !allowsAllKeys {
            for (index, use) in command.usedKeys(arguments) where !allows(arguments.copy(index), use) { return .key(arguments.copy(index)) }
            if let pattern = command.keyPattern(arguments), !keys.contains(where: { $0.text == "*" && $0.use.contains(.read) }) {
                return .key(pattern)
            }
        }
        if !allowsAllChannels {
            let (names, isPattern) = command.usedChannels(arguments)
            for index in names where !allowsChannel(arguments.copy(index), isPattern: isPattern) { return .channel(arguments.copy(index)) }
        }
        return nil
    }

    func allows(_ key: [UInt8], _ use: KeyUse) -> Bool {
        keys.contains { $0.use.isSuperset(of: use) && $0.glob.matches(key) }
    }

    /// Only a pattern that is allowed itself can be subscribed to: no other one is certain to match nothing else.
    private func allowsChannel(_ name: [UInt8], isPattern: Bool) -> Bool {
        channels.contains { isPattern ? Array($0.utf8) == name : Glob(Array($0.utf8)).matches(name) }
    }
}
