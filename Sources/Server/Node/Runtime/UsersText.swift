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
            let path: String = AccessFiles.path(name, besides: configurationPath)
            try AccessFiles.refuseSwitchWord(name, of: "users-file", naming: "file of the users", in: configurationPath)
            self.init(path: path, text: try FileText.read(path), firstLine: 1)
        }
    }

    private init(path: String, text: String, firstLine: Int) {
        self.path = path
        self.text = text
        self.firstLine = firstLine
    }

    /// With the passwords of this process's variables and this machine's files.
    func users() throws(ConfigurationProblem) -> Users {
        try parsed { text throws(UsersFileError) in try Users(text: text) { try password(from: $0) } }
    }

    func passwordSources() throws(ConfigurationProblem) -> [PasswordSource] { try parsed(by: Users.passwordSources) }

    /// Whether the lines let no user log in. This needs none of the passwords.
    var locksEverybodyOut: Bool { (try? Users(text: text) { _ in "" })?.locksEverybodyOut == true }

    /// Warns of passwords that are probably not what the operator thinks. The warnings do not show them, since they may be meant.
    var passwordWarnings: [String] {
        let placeholders = placeholderLines.map {
            "\(path):\($0): '>$…' is the password itself, with its $: for a variable, write password-env=NAME"
        }
        return placeholders + ((try? passwordSources()) ?? []).compactMap(warning)
    }

    var passwordPaths: [String] {
        ((try? passwordSources()) ?? []).compactMap { source -> String? in
            switch source {
            case .environmentVariable(let name): Secret.path(for: name)
            case .file(let name): AccessFiles.path(name, besides: path)
            }
        }
    }

    /// The numbers of the lines with a password such as `>${NAME}`, `>$(NAME)` or `>$NAME`, which nothing expands.
    private var placeholderLines: [Int] {
        let lines: [Substring] = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        return lines.enumerated().compactMap { index, line -> Int? in
            let words: [Substring] = line.split(whereSeparator: \.isWhitespace)
            return words.first?.lowercased() == "user" && words.contains(where: Self.isPlaceholder) ? firstLine + index : nil
        }
    }

    private static func isPlaceholder(_ rule: Substring) -> Bool {
        let password: String = rule.dropFirst().filter { $0 != "\"" && $0 != "'" }
        guard rule.first == ">", password.first == "$", let first = password.dropFirst().first else { return false }
        return first == "{" || first == "(" || password.dropFirst().allSatisfy { $0.isUppercase || $0.isNumber || $0 == "_" }
    }

    private func password(from source: PasswordSource) throws(ExitFailure) -> String {
        switch source {
        case .file(let name): return try Secret.inFile(AccessFiles.path(name, besides: path), writtenAs: name)
        case .environmentVariable(let name):
            if let password = try Secret.inEnvironment(name) { return password }
            // The operator may have written the password in the place of its variable.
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
        let blank: String? = password.last == " " ? "ends with a blank" : password.first == " " ? "begins with a blank" : nil
        return (blank ?? InvisibleCharacters.names(in: password[...]).map { "has \($0)" }).map {
            "the password in \(origin) \($0), which clients have to send too: delete it unless you mean it"
        }
    }

    private func parsed<Value>(by parse: (String) throws(UsersFileError) -> Value) throws(ConfigurationProblem) -> Value {
        do { return try parse(text) } catch {
            throw InvisibleCharacters(in: text, file: path, firstLine: firstLine).explaining(problem(error)) { cleaned in
                do throws(UsersFileError) { _ = try parse(cleaned) } catch { return problem(error) }
                return nil
            }
        }
    }

    private func problem(_ problem: UsersFileError) -> ConfigurationProblem {
        ConfigurationProblem(file: path, line: firstLine + problem.lineNumber - 1, text: problem.message)
    }
}
