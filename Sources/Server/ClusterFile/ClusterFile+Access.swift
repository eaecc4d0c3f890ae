import DecreeSharding
import Yams

extension ClusterFile {
    private enum PlaintextPolicy: String, CaseIterable { case accept, refuse }
    private enum ClientCertificatePolicy: String, CaseIterable { case anybody, certified }

    /// `tls: FOLDER`, or `tls: { certificates: FOLDER, plain: accept|refuse, clients: anybody|certified }`
    static func encryption(from fields: inout YAMLFields) throws(ConfigurationProblem) -> EncryptionSettings? {
        guard !fields.isNull("tls") else {
            throw fields.problem("tls", "has no value: name the folder of the certificates, or leave the field out")
        }
        if fields.isScalar("tls") {
            return try fields.optionalText("tls").map {
                EncryptionSettings(folder: $0, acceptsPlaintext: false, clientsNeedCertificates: false)
            }
        }
        guard var tls = try fields.optionalMapping("tls") else { return nil }
        let settings = EncryptionSettings(
            folder: try tls.text("certificates"), acceptsPlaintext: try tls.choice("plain", of: PlaintextPolicy.self) == .accept,
            clientsNeedCertificates: try tls.choice("clients", of: ClientCertificatePolicy.self) == .certified)
        try tls.rejectUnknownFields()
        return settings
    }

    /// Reads `users: |` with one line for each user, or `users-file: PATH`. The lines are validated later, when a node loads its users.
    static func users(from fields: inout YAMLFields) throws(ConfigurationProblem) -> UsersSource? {
        if let field = ["users", "users-file"].first(where: fields.isNull) {
            throw fields.problem(field, "has no value: fill it in, or leave the field out")
        }
        let text = try fields.optionalText("users")
        let path = try fields.optionalText("users-file")
        guard let text else { return path.map { .file($0) } }
        guard path == nil else { throw fields.problem("users-file", "this file already has users: keep one of the two") }
        // In YAML, " #" begins a comment, unless it is inside quotes or a block scalar.
        let style = fields.style(of: "users")
        guard style != .plain || text.contains("\n") else {
            throw fields.problem("users", "write 'users: |', and each user on a line below, indented")
        }
        let firstLine = (fields.problem("users", "").line ?? 0) + (style == .literal || style == .folded ? 1 : 0)
        return .text(text, firstLine: firstLine)
    }
}
