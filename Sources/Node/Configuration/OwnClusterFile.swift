import Foundation
import Sharding
import Storage
import Synchronization

/// The cluster file that a node runs with. `decree apply` can give the node another one, which takes its place on the disk. The node then starts again with
/// that. The former file is kept beside it.
struct OwnClusterFile: Sendable {
    let text: String
    let path: String
    let nodeName: String
    let directory: String
    let cluster: ClusterDescription
    /// Stops the node and starts it again. It is told whether there is a former file to put back. Nil in a program that can't do that.
    let startAgain: (@Sendable (Bool) -> Void)?

    /// Reads only a little, and writes only the cluster file. So it may run beside the node's work.
    func replace(with next: String) throws(ExitFailure) {
        guard let startAgain else {
            throw .unavailable("this node runs inside another program: give \(path) to it yourself, and start it again")
        }
        try Self.changes.withLock { (_) throws(ExitFailure) in
            let isNew = next != (try? FileText.read(path))
            let nextCluster = try checked(next, isOnDisk: !isNew)
            if isNew { try store(next) }
            if cluster.needsRestart(for: nextCluster) { startAgain(isNew) }
        }
    }

    private static let changes = Mutex(())

    private func store(_ next: String) throws(ExitFailure) {
        do throws(ExitFailure) {
            // The file may hold hashes of passwords.
            var former = stat()
            let file = try OutputFile(path, mode: stat(path, &former) == 0 ? former.st_mode & 0o777 : 0o600)
            try file.write(Array(next.utf8))
            try keepFormer()
            try file.finish()
        } catch {
            throw .inputOutput("\(error); put the new file at \(path) yourself, and try again")
        }
    }

    /// Throws if the node could not start with the file.
    private func checked(_ next: String, isOnDisk: Bool) throws(ExitFailure) -> ClusterDescription {
        let cluster: ClusterDescription
        do throws(ConfigurationProblem) { cluster = try ClusterFile.parse(next, file: "the new cluster file") } catch {
            throw .configuration("\(error)")
        }
        if let obstacle = self.cluster.obstacle(to: cluster) { throw .configuration("the new cluster file does not fit: \(obstacle)") }
        guard let node = cluster.node(named: nodeName) else {
            throw .configuration("the new cluster file does not have \(nodeName) any more: stop that node")
        }
        do throws(StorageError) { try NodeStorage.checkFits(directory, cluster) } catch { throw ExitFailure(error) }
        // A client must not choose which files of this machine the node reads, or who gets in. The file on the disk counts, since users
        // may have been changed there after the start.
        guard isOnDisk || (try? ClusterFile.load(path: path))?.hasAccess(of: cluster) == true else {
            throw .configuration("tls and users change only on the node's own machine: put the new file at \(path) there, and try again")
        }
        _ = try AccessFiles.read(path, cluster, node)
        return cluster
    }

    private static func formerPath(_ path: String) -> String { path + ".former" }

    private func keepFormer() throws(ExitFailure) {
        let former = Self.formerPath(path)
        unlink(former)
        guard link(path, former) == 0 else { throw OutputFile.failure("keep the former cluster file as", former) }
    }

    /// Puts the former file back, for a node that can't start with the one that it has taken.
    static func putBack(_ path: String) { rename(formerPath(path), path) }
}
