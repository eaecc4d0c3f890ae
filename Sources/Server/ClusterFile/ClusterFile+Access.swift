import DecreeGateway
import DecreeSharding

/// The fields for TLS and ACL users.
extension ClusterFile {
    private enum Plain: String, CaseIterable { case accept, refuse }
    private enum Clients: String, CaseIterable { case anybody, certified }

    /// `tls: FOLDER`, or `tls: { certificates: FOLDER, plain: accept|refuse, clients: anybody|certified }`
    static func encryption(from fields: inout YAMLFields) throws(ConfigurationProblem) -> EncryptionSettings? {
        if fields.isText("tls"), let folder = try fields.optionalText("tls") {
            return EncryptionSettings(folder: folder, acceptsPlain: false, clientsNeedCertificates: false)
        }
        guard var tls = try fields.optionalMapping("tls") else { return nil }
        let settings = EncryptionSettings(
            folder: try tls.text("certificates"), acceptsPlain: try tls.choice("plain", of: Plain.self) == .accept,
            clientsNeedCertificates: try tls.choice("clients", of: Clients.self) == .certified)
        try tls.refuseOthers()
        return settings
    }

    /// `users: |` and a line for each, or `users-file: PATH`.
    static func users(from fields: inout YAMLFields) throws(ConfigurationProblem) -> UsersSource? {
        let text = try fields.optionalText("users")
        let path = try fields.optionalText("users-file")
        guard let text else { return path.map { .file($0) } }
        guard path == nil else { throw fields.problem("users-file", "users stand in this file already: keep one of the two") }
        // In YAML, " #" begins a comment anywhere but in a block of text.
        guard text.contains("\n") else { throw fields.problem("users", "write 'users: |', and each user on a line below, indented") }
        let firstLine = (fields.problem("users", "").line ?? 0) + 1
        do { _ = try Users.passwordSources(in: text) } catch {
            throw ConfigurationProblem(file: fields.file, line: firstLine + error.lineNumber - 1, text: "users: \(error.message)")
        }
        return .text(text, firstLine: firstLine)
    }
}
