package import DecreeClusterFile
import DecreeSharding
import DecreeStorage

/// The file `DIR/USERS-VERSION`, which counts the changes that ACL commands made to the users.
///
/// It lies outside the folder `cluster.map`, so it reveals when that folder is lost or outdated. A node without peers would otherwise let
/// in deleted users, and accept old passwords.
package struct UsersVersion: Sendable {
    private let directory: String

    private var path: String { directory + "/USERS-VERSION" }

    package init(in directory: String) { self.directory = directory }

    /// Records the version. The changes must already be durable in `cluster.map`.
    package func record(_ version: Int) throws(ExitFailure) { try OutputFile.write("\(version)\n", to: path) }

    /// Throws if the recorded version is above `version`. A file without a number is ignored.
    package func checkNotNewer(by version: Int) throws(ExitFailure) {
        guard FileLookup.mayExist(path), let recorded = (try? FileText.read(path)).flatMap({ Int($0.dropLast()) }), recorded > version
        else { return }
        throw .inputOutput(
            "\(directory)/\(ClusterDescription.mapName) is missing or older, and lacks changes by ACL SETUSER or DELUSER: put it back, "
                + "or restore a backup (to start without those changes, delete \(path) instead)")
    }
}
