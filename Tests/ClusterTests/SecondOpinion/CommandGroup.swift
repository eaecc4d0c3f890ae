import DecreeRESP
import DecreeRandomness

/// Commands that a server runs atomically: a single command, a transaction, or a script.
struct CommandGroup: Sendable {
    enum Form: String, CaseIterable, Sendable {
        case plain
        case transaction = "MULTI"
        /// The script continues after an error.
        case protectedScript = "redis.pcall"
        /// The script stops at the first error, and its earlier writes stay.
        case script = "redis.call"
    }

    let form: Form
    let commands: [CommandCatalog.Command]
    let family: KeyFamily

    init(_ command: CommandCatalog.Command, of family: KeyFamily) {
        form = .plain
        commands = [command]
        self.family = family
    }

    init(
        drawnFrom catalog: CommandCatalog, for family: KeyFamily, without excluded: Set<CommandCatalog.Trait> = [],
        _ random: inout SplitMix64
    ) {
        let form: Form = random.number(below: 2) == 0 ? .plain : Form.allCases[1 + random.number(below: 3)]
        let unfit: Set<CommandCatalog.Trait> = form == .plain ? [] : form == .transaction ? [.plain] : [.plain, .unscripted]
        let count = form == .plain ? 1 : 1 + random.number(below: 5)
        var commands: [CommandCatalog.Command] = []
        // End the group after a command that expires a key, since a later one would race with the expiry.
        while commands.count < count, commands.last?.traits.contains(.expires) != true {
            commands.append(catalog.draw(family, without: unfit.union(excluded), &random))
        }
        self.form = form
        self.commands = commands
        self.family = family
    }

    var keys: [String] { Set(commands.flatMap(\.words).filter(family.contains)).sorted() }

    /// The key that expires a moment after the group.
    var expiringKey: String? { commands.last.flatMap { $0.traits.contains(.expires) ? $0.words[1] : nil } }

    /// The requests that run the group. The reply to the last one holds the replies of all commands.
    var requests: [[String]] {
        switch form {
        case .plain: return commands.map(\.words)
        case .transaction: return [["MULTI"]] + commands.map(\.words) + [["EXEC"]]
        case .script, .protectedScript:
            let source = """
                local replies, at = {}, 1
                while at <= #ARGV do
                    local last = at + tonumber(ARGV[at])
                    replies[#replies + 1] = \(form.rawValue)(unpack(ARGV, at + 1, last))
                    at = last + 1
                end
                return replies
                """
            let arguments: [String] = commands.flatMap { ["\($0.words.count)"] + $0.words }
            return [["EVAL", source, "\(keys.count)"] + keys + arguments]
        }
    }

    /// The first command to which the two servers gave replies that can't both be correct.
    func difference(_ one: Reply, _ other: Reply) -> (command: CommandCatalog.Command?, one: Reply, other: Reply)? {
        if form == .plain { return ReplyComparison(commands[0].traits).agree(one, other) ? nil : (commands[0], one, other) }
        switch (one, other) {
        case (.array(let ones), .array(let others)) where ones.count == commands.count && others.count == commands.count:
            let index = commands.indices.first { !ReplyComparison(commands[$0].traits).agree(ones[$0], others[$0]) }
            return index.map { (commands[$0], ones[$0], others[$0]) }
        default: return ReplyComparison([]).agree(one, other) ? nil : (nil, one, other)
        }
    }
}

extension CommandGroup: CustomStringConvertible {
    var description: String {
        let lines = commands.map { $0.words.map { $0.isEmpty ? "''" : $0 }.joined(separator: " ") }.joined(separator: "; ")
        return form == .plain ? lines : "\(form.rawValue) { \(lines) }"
    }
}
