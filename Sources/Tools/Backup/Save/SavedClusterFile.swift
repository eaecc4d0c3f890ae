import DecreeClient
package import DecreeClusterFile
import DecreeRESP
import DecreeSharding
import DecreeStatus

/// `cluster.yaml` in a backup: the cluster file without its comments and its users, whose passwords anyone who reads the backup would get.
package enum SavedClusterFile {
    package static let name: String = "cluster.yaml"
    /// The ACL file that the saved cluster file names instead of its inline users, so that a restored node does not start without users.
    private static let usersFile: String = "users.acl"

    /// Fetches the cluster file. Among the nodes whose file has the shards of `status`, the one with the newest map wins.
    static func fetch(_ status: ClusterStatus, _ source: any BackupSource) throws -> Result<ParsedFile, QueryError> {
        let shards = status.shardsOfNewestMap.map { [$0.name, $0.keys] }
        let nodes = status.nodes.filter { $0.status != nil }
        var reason = QueryError("no node's file has these shards")
        for node in nodes.sorted(by: { $0.status?.map?.epoch ?? 0 > $1.status?.map?.epoch ?? 0 }) {
            switch try source.ask(node.client, ["CONFIG"], seconds: 5, meanwhile: {}) {
            case .success(let reply):
                if let file = try? ParsedFile(text: reply.text ?? ""), file.cluster.shards.map({ [$0.name, $0.keys.text] }) == shards {
                    return .success(file)
                }
            case .failure(let error): reason = error
            }
        }
        return .failure(reason)
    }

    package static func text(of file: ParsedFile) -> String {
        var text = file.rows.text
        if let tls = file.cluster.encryption {
            let plain = tls.acceptsPlaintext ? "accept" : "refuse"
            let clients = tls.clientsNeedCertificates ? "certified" : "anybody"
            text += "tls: { certificates: \(JSONText.of(tls.folder)), plain: \(plain), clients: \(clients) }\n"
        }
        switch file.cluster.users {
        case .file(let path)?: return text + "users-file: \(JSONText.of(path))\n"
        case .text(Secret.users, _)?: return text + Secret.defaultUsersYAML
        case .text?: return text + "# A backup does not have the users. Put their lines into this file.\nusers-file: \(usersFile)\n"
        case nil: return text
        }
    }

    /// The files that a node needs besides the cluster file, and that no backup contains.
    static func missingFiles(of cluster: ClusterDescription) -> [String] {
        var files = cluster.encryption.map { ["its certificates in \($0.folder)"] } ?? []
        if case .file(let path)? = cluster.users { files.append("its users in \(path)") }
        return files
    }
}
