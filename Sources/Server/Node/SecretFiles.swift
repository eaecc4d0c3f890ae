// This import looks unused, but the compiler may attribute the fields of `stat` to it: several modules include their header.
import CDispatch
import CoreFoundation
import DecreeClusterFile
import DecreeNodeDirectory
import DecreeSharding
import Foundation

/// Sets file permissions so that other users can't read a node's data, and its group can't read files with passwords or hashes.
///
/// A failure is only a warning, since some volumes have no permissions.
package enum SecretFiles {
    /// Restricts the files that an earlier release or a copy left readable in a node's directory. Returns the warnings.
    static func restrictPermissions(in directory: String, socket: UnixSocket?) -> [String] {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        let roots: [String] =
            [directory] + names.filter { $0.hasPrefix(NodeRecovery.oldFilesFolderPrefix) }.map { "\(directory)/\($0)" }
            + ReplicaPaths.quarantinedFolders(in: directory)
        return roots.flatMap { ["\($0)/\(ReplicaPaths.mapFolder)", NodeUsers.path($0)] }.compactMap(restrictToOwner)
            + protectClusterFile(at: "\(directory)/cluster.yaml") + restrictDataPermissions(in: directory, names: names, socket: socket)
    }

    /// Restricts the node's data, but not the operator's own files. The directory stays traversable if it holds a socket for other users.
    private static func restrictDataPermissions(in directory: String, names: [String], socket: UnixSocket?) -> [String] {
        let prefixes = [ClusterDescription.mapName, NodeRecovery.oldFilesFolderPrefix, ReplicaPaths.quarantineFolderPrefix]
        let own = names.filter { name in prefixes.contains(where: name.hasPrefix) || ReplicaPaths.isReplica("\(directory)/\(name)") }
        let hasPublicSocket = socket.map { $0.mode & 0o007 != 0 && $0.path.hasPrefix(URL(fileURLWithPath: directory).path + "/") } ?? false
        // This may fail, since another user may own the volume. Restricting the contents is enough then.
        if hasPublicSocket { DataPermissions.allowTraversal(through: directory) } else { _ = DataPermissions.restrict(directory) }
        return DataPermissions.restrict(own, in: directory).map { [$0] } ?? []
    }

    /// Protects a cluster file and its former version, if they have secrets. Returns the warnings.
    package static func protectClusterFile(at path: String) -> [String] {
        [path, path + ".former"].filter { sharedMode(of: $0) != nil && (try? ParsedFile(path: $0))?.hasSecrets == true }.compactMap(
            restrictToOwner)
    }

    /// The mode of a file that others than its owner may use. Nil for any other file, or none.
    private static func sharedMode(of path: String) -> mode_t? {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & 0o077 != 0 ? status.st_mode : nil
    }

    /// Restricts a file or a directory to its owner, if it exists. Returns a warning if that fails.
    private static func restrictToOwner(_ path: String) -> String? {
        guard let mode = sharedMode(of: path), chmod(path, mode & 0o7700) != 0 else { return nil }
        return "\(OutputFile.failure("protect", path)); other users may read password hashes there, so run chmod go= on it"
    }
}
