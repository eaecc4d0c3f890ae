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
        do throws(UsersFileError) { return try Users(text: text) { try password(from: $0) } } catch { throw problem(error) }
    }

    func passwordSources() throws(ConfigurationProblem) -> [PasswordSource] {
        do throws(UsersFileError) { return try Users.passwordSources(in: text) } catch { throw problem(error) }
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
    var placeholderLines: [Int] {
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

    private func problem(_ problem: UsersFileError) -> ConfigurationProblem {
        ConfigurationProblem(file: path, line: firstLine + problem.lineNumber - 1, text: problem.message)
    }
}
