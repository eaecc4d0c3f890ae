import DecreeClusterFile
import DecreeGateway
import DecreeSharding

/// The lines that define the users, in the cluster file or in a file of their own.
struct UsersText {
    let path: String
    private let text: String
    private let firstLine: Int

    /// Nil for a cluster without users.
    init?(of cluster: ClusterDescription, at configurationPath: String) throws(ConfigurationProblem) {
        switch cluster.users {
        case nil: return nil
        case .text(let text, let firstLine)?: self.init(path: configurationPath, text: text, firstLine: firstLine)
        case .file(let name)?:
            let path = AccessFiles.path(name, besides: configurationPath)
            try AccessFiles.refuseBooleanAsPath(name, of: "users-file", naming: "file of the users", in: configurationPath)
            self.init(path: path, text: try FileText.read(path), firstLine: 1)
        }
    }

    private init(path: String, text: String, firstLine: Int) {
        self.path = path
        self.text = text
        self.firstLine = firstLine
    }

    /// Parses the users, with passwords from this process's environment and this machine's files.
    func users() throws(ConfigurationProblem) -> Users {
        try refusePlaceholders()
        return try parseReportingProblems { text throws(UsersFileError) in try Users(text: text) { try password(from: $0) } }
    }

    func passwordSources() throws(ConfigurationProblem) -> [PasswordSource] {
        try refusePlaceholders()
        return try parseReportingProblems(by: Users.passwordSources)
    }

    /// Whether the lines let no user log in. This needs none of the passwords.
    var locksEverybodyOut: Bool { (try? Users(text: text) { _ in "" })?.locksEverybodyOut == true }

    /// Warnings about passwords that are probably not what the operator expects. They do not show the password, since it may be intended.
    var passwordWarnings: [String] { ((try? passwordSources()) ?? []).compactMap(warning) }

    var passwordPaths: [String] {
        ((try? passwordSources()) ?? []).compactMap { source -> String? in
            switch source {
            case .environmentVariable(let name): Secret.path(for: name)
            case .file(let name): AccessFiles.path(name, besides: path)
            }
        }
    }

    /// Refuses a password that looks like a template's placeholder. Nothing expands it, so anyone who has seen the template would know it.
    private func refusePlaceholders() throws(ConfigurationProblem) {
        for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
            let words = line.split(whereSeparator: \.isWhitespace)
            guard words.first?.lowercased() == "user", words.dropFirst(2).contains(where: Self.isPlaceholder) else { continue }
            throw ConfigurationProblem(
                file: path, line: firstLine + index,
                text: "a password is empty or names a variable, which nothing expands: write password-env=NAME, "
                    + "or its SHA-256 as #HASH if you mean these characters")
        }
    }

    /// Matches `>$NAME`, a password with `${NAME}`, `$(NAME)` or `{{NAME}}`, and the bare `>` that a template leaves for an unset variable.
    private static func isPlaceholder(_ rule: Substring) -> Bool {
        guard rule.first == ">" else { return false }
        let password = String(rule.dropFirst()).filter { $0 != "\"" && $0 != "'" }
        return password.isEmpty || password.contains(/^\$[A-Z_][A-Z0-9_]*$|^\$[{(]|\$\{\w+\}|\$\(\w+\)|\{\{.+\}\}/)
    }

    private func password(from source: PasswordSource) throws(ExitFailure) -> String {
        switch source {
        case .file(let name): return try Secret.readFile(AccessFiles.path(name, besides: path), writtenAs: name)
        case .environmentVariable(let name):
            if let password = try Secret.readEnvironment(name) { return password }
            // Don't print the name if it may be a password that the operator wrote in its place.
            guard name.first?.isNumber == false, !name.contains(where: \.isLowercase) else {
                throw .configuration("the variable is not set, or is empty: write its name after password-env=, and set it for the node")
            }
            throw .configuration("\(name) is not set, or is empty: set it or \(name)_FILE for the node")
        }
    }

    private func warning(ofPasswordIn source: PasswordSource) -> String? {
        guard let password = try? password(from: source) else { return nil }
        let origin: String =
            switch source {
            case .environmentVariable(let name): name
            case .file(let name): AccessFiles.path(name, besides: path)
            }
        let blank = password.last == " " ? "ends with a blank" : password.first == " " ? "begins with a blank" : nil
        return (blank ?? InvisibleCharacters.describe(in: password[...]).map { "has \($0)" }).map {
            "the password in \(origin) \($0), which clients have to send too: delete it unless you mean it"
        }
    }

    private func parseReportingProblems<Value>(by parse: (String) throws(UsersFileError) -> Value) throws(ConfigurationProblem) -> Value {
        do { return try parse(text) } catch {
            // Reread the file for the hint about invisible characters: `text` has lost its YAML indentation, so its columns would be wrong.
            throw InvisibleCharacters(in: (try? FileText.read(path)) ?? "", file: path).addingHint(to: problem(error))
        }
    }

    private func problem(_ problem: UsersFileError) -> ConfigurationProblem {
        ConfigurationProblem(file: path, line: firstLine + problem.lineNumber - 1, text: problem.message)
    }
}
