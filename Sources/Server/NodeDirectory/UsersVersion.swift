package import DecreeClusterFile
import DecreeSharding
import DecreeStorage

/// The file `DIR/USERS-VERSION`, with the number of changes that commands have made to the users.
///
/// It lies outside `cluster.map`, so it shows that this folder is lost or older. A node without peers would then let in deleted users, and
/// accept former passwords.
package struct UsersVersion: Sendable {
    private let directory: String

    private var path: String { directory + "/USERS-VERSION" }

    package init(in directory: String) { self.directory = directory }

    /// The changes have to be durable in `cluster.map`.
    package func record(_ version: Int) throws(ExitFailure) { try OutputFile.write("\(version)\n", to: path) }

    /// Throws if the node has known more changes than `version`. A file without a number shows nothing.
    package func requireReached(by version: Int) throws(ExitFailure) {
        guard FileLookup.mayExist(path), let recorded = (try? FileText.read(path)).flatMap({ Int($0.dropLast()) }), recorded > version
        else { return }
        throw .inputOutput(
            "\(directory)/\(ClusterDescription.mapName) is missing or older, and lacks changes by ACL SETUSER or DELUSER: put it back, "
                + "or restore a backup (to start without those changes, delete \(path) instead)")
    }
}
