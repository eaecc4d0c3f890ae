import Glibc

/// Reads a password from a variable or a file. No error shows it.
package enum Secret {
    /// The password of a single node, and the one with which commands log in.
    package static let passwordVariable: String = "DECREE_PASSWORD"
    /// The users of a cluster that has only that password.
    package static let users = "user default on password-env=\(passwordVariable) ~* &* +@all\n"
    package static let usersField = "users: |\n  " + users

    /// The variable `name`, or else the file that `name_FILE` names. Nil if both are unset or empty.
    package static func inEnvironment(_ name: String) throws(ExitFailure) -> String? {
        if let bytes = value(of: name) {
            guard let text = String(validatingCString: bytes) else { throw .configuration("\(name) is not UTF-8: choose another password") }
            return text
        }
        guard let path = path(for: name) else { return nil }
        do throws(ExitFailure) { return try inFile(path, writtenAs: path) } catch { throw .configuration("\(name)_FILE: \(error)") }
    }

    /// The file that stands in for the variable `name`.
    package static func path(for name: String) -> String? { value(of: name + "_FILE").map { String(cString: $0) } }

    /// Line ends and a byte order mark do not belong to the password. Blanks do.
    package static func inFile(_ path: String, writtenAs name: String) throws(ExitFailure) -> String {
        // The operator may have written the password in the place of its file.
        guard name.hasPrefix("/") || access(path, F_OK) == 0 else {
            throw .configuration("the password's file can't be read: \(String(cString: strerror(errno))); write its path")
        }
        let text: String
        do throws(ConfigurationProblem) { text = try FileText.read(path) } catch { throw .configuration("\(error)") }
        let lines: [Substring] = text.split { $0 == "\n" || $0 == "\r\n" || $0 == "\r" }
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
