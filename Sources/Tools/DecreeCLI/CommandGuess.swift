import ArgumentParser

/// Suggests the subcommand that the user meant after a typo.
enum CommandGuess {
    /// The most insertions and removals by which a typo may differ from a command. Swapping two letters takes two.
    private static let editsMax = 2

    /// The closest command. Nil if the words already name a command, or none is similar.
    static func command(like words: ArraySlice<String>, under parent: any ParsableCommand.Type) -> String? {
        guard let word = words.first, !word.hasPrefix("-") else { return nil }
        let all = parent.configuration.subcommands
        if let exact = all.first(where: { name(of: $0) == word }) {
            return command(like: words.dropFirst(), under: exact).map { "\(name(of: parent)) \($0)" }
        }
        let guesses = all.map(name).map { (name: $0, edits: $0.difference(from: word.prefix(20).lowercased()).count) }
        return guesses.filter { $0.edits <= editsMax }.min { $0.edits < $1.edits }.map { "\(name(of: parent)) \($0.name)" }
    }

    private static func name(of command: any ParsableCommand.Type) -> String {
        command.configuration.commandName ?? "\(command)".lowercased()
    }
}
