import ArgumentParser
import DecreeProcesses

/// The options that add a user's own server to the recovery benchmark.
struct ServerOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Measure any server of Redis's protocol. The command runs it in the foreground, with its data in {dir}, on {port}.",
            valueName: "command"))
    var server: String?

    @Option(help: ArgumentHelp("The server's port on 127.0.0.1, if its command has no {port}.", valueName: "port"))
    var serverPort: Int?

    @Option(help: ArgumentHelp("The server's name in the report. (default: Your server)", valueName: "name"))
    var serverName: String?

    /// The driver for the user's server. Nil without `--server`.
    func driver(defaultPort: Int) throws(BenchFailure) -> CommandDriver? {
        guard let server else {
            try require(serverPort == nil && serverName == nil, "server-port and server-name: only with --server")
            return nil
        }
        let name = serverName ?? "Your server"
        try require((1...40).contains(name.count) && !name.contains(where: \.isNewline), "server-name: one line of 1 to 40 characters")
        try require(server.contains("{dir}"), "server: the command has no {dir}: write that in place of the data directory")
        try require(server.contains("{port}") || serverPort != nil, "server: the port is unknown: write {port}, or give --server-port")
        try require((1...65_535).contains(serverPort ?? defaultPort), "server-port: 1 to 65535")
        let driver = CommandDriver(
            name: name, words: try Self.words(of: server), port: serverPort ?? defaultPort,
            guaranteeNote: "A write counts once the only server has answered it (\(server)).", isDurable: true)
        try require(
            Program.path(of: driver.program) != nil, "server: '\(driver.program)' is not an executable: install it, or give its path")
        return driver
    }

    /// Splits the command at unquoted whitespace. No shell runs it, so `{dir}` stays one word whatever its path is.
    private static func words(of command: String) throws(BenchFailure) -> [String] {
        var words: [String?] = [nil]
        var quote: Character?
        for character in command {
            let word = words[words.count - 1] ?? ""
            if character == quote || (quote == nil && "'\"".contains(character)) {
                quote = quote == nil ? character : nil
                words[words.count - 1] = word
            } else if quote == nil, character.isWhitespace {
                words.append(nil)
            } else {
                let needsShell = quote == nil && ";&|<>$`\\".contains(character)
                try require(!needsShell, "server: no shell reads the command: put \(character) in quotes, or write a script")
                words[words.count - 1] = word + String(character)
            }
        }
        try require(quote == nil, "server: a quote is not closed")
        return words.compactMap(\.self)
    }
}
