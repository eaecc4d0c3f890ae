import Glibc

/// Reads a password from an environment variable or a file. Errors never show the password.
package enum Secret {
    /// The environment variable that holds a single node's password. The command-line tools also log in with it.
    package static let passwordVariable: String = "DECREE_PASSWORD"
    /// The ACL text for a cluster whose only user is `default`, with the password from `passwordVariable`.
    package static let users = "user default on password-env=\(passwordVariable) ~* &* +@all\n"
    package static let defaultUsersYAML = "users: |\n  " + users

    /// Returns the value of the variable `name`, or else the content of the file that `name_FILE` names. Nil if both are unset or empty.
    package static func readEnvironment(_ name: String) throws(ExitFailure) -> String? {
        if let bytes = value(of: name) {
            guard let text = String(validatingCString: bytes) else { throw .configuration("\(name) is not UTF-8: choose another password") }
            return text
        }
        guard let path = path(for: name) else { return nil }
        do throws(ExitFailure) { return try readFile(path, writtenAs: path) } catch { throw .configuration("\(name)_FILE: \(error)") }
    }

    /// The path in the variable `name_FILE`.
    package static func path(for name: String) -> String? { value(of: name + "_FILE").map { String(cString: $0) } }

    /// Reads a password from a file. Line ends and a byte order mark are stripped, but spaces are kept.
    package static func readFile(_ path: String, writtenAs name: String) throws(ExitFailure) -> String {
        // Do not quote the name: the operator may have written the password itself instead of a path.
        guard name.hasPrefix("/") || access(path, F_OK) == 0 else {
            throw .configuration("the password's file can't be read: \(String(cString: strerror(errno))); write its path")
        }
        let text: String
        do throws(ConfigurationProblem) { text = try FileText.read(path) } catch { throw .configuration("\(error)") }
        let lines = text.split { $0 == "\n" || $0 == "\r\n" || $0 == "\r" }
        guard lines.count == 1 else {
            throw .configuration("\(path): \(lines.isEmpty ? "is empty" : "has several lines"); write only the password into it")
        }
        return String(lines[0])
    }

    private static func value(of name: String) -> UnsafePointer<CChar>? {
        guard let bytes = getenv(name), bytes.pointee != 0 else { return nil }
        return UnsafePointer(bytes)
    }
}
