import DecreeClient
package import DecreeClusterFile
import DecreeNode
import DecreeNodeDirectory
import DecreeSQLite
import DecreeSharding
import DecreeStorage
import Foundation

/// Prepares `decree serve` without `--config`. The cluster file is in the node's directory, and is updated from the options at each start.
package struct SingleNode {
    private let node: LocalNode
    private let settings: SingleNodeSettings

    private var path: String { node.configurationPath }

    package init(_ node: LocalNode, _ settings: SingleNodeSettings) {
        self.node = node
        self.settings = settings
    }

    /// The default endpoint of CLI commands: the demo's first port, unless that is unused and a single node's default port is in use.
    package static var defaultEndpoint: String {
        let demo = Address(host: "127.0.0.1", port: 7001)
        return (PortCheck.isFree(demo) && !PortCheck.isFree(SingleNodeFile.client) ? SingleNodeFile.client : demo).description
    }

    /// Writes or updates the cluster file. If the options are refused, nothing changes.
    package func prepare() throws(ExitFailure) {
        try checkIsWritable()
        let isNew = !FileLookup.mayExist(path)
        if isNew { try createClusterFile() } else { try updateClusterFile() }
        let address = try node.preview().node.client
        printNow("\(node.name) starts on \(address). Its data and its cluster.yaml are in \(URL(fileURLWithPath: node.directory).path)")
        if isNew {
            printNow("This is a new, empty cluster. To rejoin an existing one instead, start with --join HOST:PORT and an empty --data.")
        }
    }

    private func createClusterFile() throws(ExitFailure) {
        let names: [String]
        do { names = try FileLookup.names(in: node.directory) } catch { throw ExitFailure(error) }
        guard names.allSatisfy({ $0 == "lost+found" || MacMetadata.matches($0) || $0 == "cluster.yaml.part" }) else {
            throw .configuration(
                "\(node.directory) has files, and no cluster.yaml: name its cluster file with --config, or an empty directory with --data")
        }
        let file = try SingleNodeFile.updatedFile(try SingleNodeFile.initialFile(of: node), by: settings, path: path)
        try checkLogin(file.cluster, at: file.cluster.nodes[0].client, isManagedByOptions: true)
        try checkPortsAreFree(of: file.cluster.nodes[0])
        try OutputFile.makeDirectories(node.directory)
        try OutputFile.write(file.text, to: path)
    }

    private func updateClusterFile() throws(ExitFailure) {
        let former = try ParsedFile(path: path)
        let preview = try node.preview()
        guard SingleNodeFile.isManagedByOptions(former.cluster), SingleNodeFile.isManagedByOptions(preview.cluster) else {
            return try checkOptionsAgainstFile(preview)
        }
        let file = try SingleNodeFile.updatedFile(former, by: settings, path: path)
        try checkLogin(file.cluster, at: file.cluster.nodes[0].client, isManagedByOptions: true)
        guard file.text != former.text else { return }
        // Lock the directory, since a node that is running in it would adopt the new users immediately.
        let lock: NodeDirectoryLock
        do throws(StorageError) { lock = try NodeDirectoryLock(directory: node.directory) } catch { throw ExitFailure(error) }
        defer { lock.release() }
        try checkPortsAreFree(of: file.cluster.nodes[0])
        try file.store(at: path)
    }

    /// Checks the options against a cluster file that must not change, since peers rely on it. The original options are accepted.
    private func checkOptionsAgainstFile(_ preview: NodePreview) throws(ExitFailure) {
        let own = preview.node
        guard settings.port ?? own.client.port == own.client.port else {
            throw .configuration("\(path) gives \(node.name) the port \(own.client.port): edit that file, or name another --data")
        }
        try checkLogin(preview.cluster, at: preview.listeningAddress, isManagedByOptions: false)
        let sentinelPort = own.sentinel?.port ?? 0
        let mode = preview.cluster.settings.clusterMode
        let socket = try settings.socket(after: own.socket)
        if socket != own.socket || settings.sentinelPort ?? sentinelPort != sentinelPort || settings.clusterMode ?? mode != mode {
            printWarning(
                "--socket, --sentinel-port and --cluster-mode have no effect on a node that is set up for peers: change \(path) with decree apply"
            )
        }
        let host = preview.listeningAddress.host
        let httpPort = own.http?.port ?? 0
        guard settings.host ?? host != host || settings.httpPort ?? httpPort != httpPort else { return }
        printWarning("--bind and --http-port have no effect on a node that is set up for peers: \(path) has its addresses")
    }

    private func checkLogin(_ cluster: ClusterDescription, at address: Address, isManagedByOptions: Bool) throws(ExitFailure) {
        let hasGeneratedUsers = SingleNodeFile.hasGeneratedUsers(cluster)
        if isManagedByOptions, hasGeneratedUsers, settings.login == nil {
            throw .configuration("\(path) asks for a password, and DECREE_PASSWORD is not set: set it, or give --no-password")
        }
        let login = try LoginPreview(cluster, configurationPath: path, directory: node.directory)
        let source = login.isDefaultOverridden ? "ACL SETUSER default holds until ACL LOAD" : "\(path) decides about the users"
        // If the operator has defined other users, DECREE_PASSWORD may be meant for logging in with the CLI, and not for this node.
        let expectsPassword = cluster.users == nil || (settings.login == .password && hasGeneratedUsers)
        let isExposed = (expectsPassword || (settings.host != nil && isManagedByOptions)) && !PortCheck.isLoopback(address)
        if isExposed, login.isOpen, settings.login != .open {
            let takesPassword = isManagedByOptions && cluster.users == nil && !login.isDefaultOverridden
            let advice = takesPassword ? "set DECREE_PASSWORD" : "give the user default a password (\(source))"
            throw .configuration(
                "everybody who reaches \(address) could read and write: \(advice), or allow that with --no-password")
        }
        if settings.login == .password, !login.usesPasswordVariable || (hasGeneratedUsers && login.isDefaultOverridden) {
            printWarning("the password of this start has no effect: \(source)")
        }
        if settings.login == .open, !login.isOpen { printWarning("--no-password has no effect: \(source)") }
    }

    private func checkPortsAreFree(of own: NodeDescription) throws(ExitFailure) {
        guard PortCheck.isFree(Address(host: own.client.host, port: 0)) else {
            throw .unavailable("this machine does not have the address \(own.client.host): choose another one with --bind, such as 0.0.0.0")
        }
        for address in [own.client, own.peer] where !PortCheck.isFree(address) {
            let cause = address.port < 1024 ? "is in use, or only root may open it" : "is in use, perhaps by Redis"
            throw .unavailable("port \(address.port) \(cause): choose another one with --port")
        }
        if let sentinel = own.sentinel, !PortCheck.isFree(sentinel) {
            throw .unavailable("port \(sentinel.port) can't be opened: choose another one with --sentinel-port")
        }
        guard let socket = own.socket, let problem = PortCheck.problem(with: socket) else { return }
        // The socket may be in the node's directory, which the first start has not created yet.
        let isInDirectory = (socket.path as NSString).deletingLastPathComponent == URL(fileURLWithPath: node.directory).path
        guard isInDirectory, !FileManager.default.fileExists(atPath: node.directory) else { throw .unavailable(problem) }
    }

    /// Throws unless this user can write into the node's directory, or into its nearest existing ancestor.
    private func checkIsWritable() throws(ExitFailure) {
        var folder = URL(fileURLWithPath: node.directory).path
        while folder.count > 1, !FileManager.default.fileExists(atPath: folder) { folder = (folder as NSString).deletingLastPathComponent }
        // The trailing dot makes the call fail for anything but a directory.
        guard access(folder + "/.", W_OK | X_OK) != 0 else { return }
        let cause = String(cString: strerror(errno))
        throw .inputOutput("user \(getuid()) can't write into \(folder): \(cause); let that user write there, or name another --data")
    }
}
