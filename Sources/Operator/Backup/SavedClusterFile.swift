package import ClusterFile
import Node
import Sharding

/// `cluster.yaml` in a backup: the cluster file without its comments and its users. Anybody who reads the backup would get their passwords.
package enum SavedClusterFile {
    static let name: String = "cluster.yaml"
    /// It takes the place of users that stood in the cluster file. So a restored node does not start without users.
    private static let usersFile: String = "users.acl"

    package static func text(of file: ParsedFile) -> String {
        var text: String = file.rows.text
        if let tls = file.cluster.encryption {
            let (plain, clients): (String, String) = (
                tls.acceptsPlain ? "accept" : "refuse", tls.clientsNeedCertificates ? "certified" : "anybody"
            )
            text += "tls: { certificates: \(JSONText.of(tls.folder)), plain: \(plain), clients: \(clients) }\n"
        }
        switch file.cluster.users {
        case .file(let path)?: return text + "users-file: \(JSONText.of(path))\n"
        case .text?: return text + "# A backup does not have the users. Put their lines into this file.\nusers-file: \(usersFile)\n"
        case nil: return text
        }
    }

    /// What a node needs besides the file, and no backup has.
    static func missingFiles(of cluster: ClusterDescription) -> [String] {
        var files: [String] = cluster.encryption.map { ["its certificates in \($0.folder)"] } ?? []
        if case .file(let path)? = cluster.users { files.append("its users in \(path)") }
        return files
    }
}
