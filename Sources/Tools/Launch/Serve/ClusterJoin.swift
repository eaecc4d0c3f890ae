import DecreeStorage
package import DecreeClient
package import DecreeClusterFile
import DecreeNode
import DecreeNodeDirectory
import DecreeRESP
import DecreeSharding
import DecreeStatus
import Foundation

/// `decree serve --join`: fetches the cluster file from a running node, so that the operator has to change it only there.
package struct ClusterJoin {
    private let access: NodeAccess
    private let nodeName: String

    package init(access: NodeAccess, nodeName: String) {
        self.access = access
        self.nodeName = nodeName
    }

    /// Writes the file to `path`, replacing an older one. If the node does not answer, an existing file is used.
    package func fetchFile(to path: String, directory: String, output: (String) -> Void) throws(ExitFailure) {
        SecretFiles.protectClusterFile(at: path).forEach(output)
        let text: String
        let epoch: Int
        do throws(QueryError) {
            (text, epoch) = try fetch()
        } catch {
            // NOAUTH despite a password means that the other node refuses all clients. It may do so until this node runs, so go on.
            let refusesEverybody = error.code == .noauth && access.password != nil
            guard !error.serverReplied || refusesEverybody, FileLookup.mayExist(path) else {
                throw .unavailable("--join \(access.endpoint): \(error)")
            }
            return output("\(access.endpoint) does not answer: going on with \(path)")
        }
        // Keep the local file if this node's map is newer. The older, fetched file would count as a local edit, and revert changes.
        if let own = try MapCopy.read(directory)?.map.epoch, own > max(epoch, ClusterMap.firstEpoch),
            FileLookup.mayExist(path)
        {
            return output("\(access.endpoint) has an older map than this node: going on with \(path)")
        }
        let file = try validatedFile(text)
        if file.cluster.users == nil, try hasUsers(at: path) {
            return output("the cluster file of \(access.endpoint) has no users: going on with \(path)")
        }
        // Check that the users' passwords are available here, since the node would not start without them.
        _ = try LoginPreview(file.cluster, configurationPath: path, directory: directory)
        guard text != (try? FileText.read(path)) else { return }
        let folder = (path as NSString).deletingLastPathComponent
        try OutputFile.makeDirectories(folder)
        try file.write(to: path)
        output("\(path) was fetched from \(access.endpoint)")
    }

    /// Whether the file at `path` defines users. An invalid file counts as having none, so that the fetched file can replace it.
    private func hasUsers(at path: String) throws(ExitFailure) -> Bool {
        guard FileLookup.mayExist(path) else { return false }
        guard Glibc.access(path, R_OK) == 0 else { throw OutputFile.failure("read", path) }
        return (try? ParsedFile(path: path))?.cluster.users != nil
    }

    private func fetch() throws(QueryError) -> (text: String, epoch: Int) {
        guard let address = try? Address(text: access.endpoint) else {
            throw QueryError("write HOST:PORT, the client address of a node", .answer(nil))
        }
        let epoch = (try? ClusterStatus.status(of: address, access))?.map?.epoch ?? 0
        let client = try NodeClient(address, access)
        guard let text = try client.ask(["DECREE", "CONFIG"], timeoutSeconds: 5).text, !text.isEmpty else {
            throw QueryError("the node has no cluster file to give", .answer(nil))
        }
        return (text, epoch)
    }

    /// Validates the received file before it replaces a good one.
    private func validatedFile(_ text: String) throws(ExitFailure) -> ParsedFile {
        let name = "the cluster file of \(access.endpoint)"
        let file = try ParsedFile(text: text, name: name)
        guard file.cluster.node(named: nodeName) == nil else { return file }
        let names = file.cluster.nodes.map(\.name).joined(separator: ", ")
        throw .configuration("\(name): has no node '\(nodeName)': the nodes are \(names). Add it to the cluster file, and run decree apply")
    }
}
