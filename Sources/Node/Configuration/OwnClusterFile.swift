import Foundation
import Sharding
import Storage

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
        try check(next)
        guard next != (try? FileText.read(path)) else { return startAgain(false) }
        try keepFormer()
        let file = try OutputFile(path)
        try file.write(Array(next.utf8))
        try file.finish()
        startAgain(true)
    }

    /// Throws if the node could not start with the file.
    private func check(_ next: String) throws(ExitFailure) {
        let cluster: ClusterDescription
        do throws(ConfigurationProblem) { cluster = try ClusterFile.parse(next, file: "the new cluster file") } catch {
            throw .configuration("\(error)")
        }
        if let obstacle = self.cluster.obstacle(to: cluster) { throw .configuration("the new cluster file does not fit: \(obstacle)") }
        guard let node = cluster.node(named: nodeName) else {
            throw .configuration("the new cluster file does not have \(nodeName) any more: stop that node")
        }
        do throws(StorageError) { try NodeStorage.checkFits(directory, cluster) } catch { throw ExitFailure(error) }
        _ = try AccessFiles.read(path, cluster, node)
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
