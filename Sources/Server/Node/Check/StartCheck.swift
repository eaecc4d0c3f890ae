package import DecreeClusterFile
import DecreeGateway
import DecreeSharding
import DecreeSockets

/// `decree check`: whether a cluster file is valid, and whether a node would start with it on this machine. It uses the node's own code,
/// and changes nothing.
package struct StartCheck {
    package private(set) var findings: [CheckFinding]

    /// The exit code that the node would fail with, or 0 if it would start and its peers would accept it.
    package var exitCode: Int32 {
        for case .problem(let code) in findings.lazy.map(\.severity) { return code }
        return 0
    }

    /// Runs the checks for the node `nodeName` with its data in `directory`. Without `nodeName`, checks only the cluster file.
    package init(configurationPath: String, nodeName: String?, directory: String?) {
        do throws(ExitFailure) {
            guard let nodeName else {
                let cluster = try ClusterFile.cluster(at: configurationPath)
                if cluster.users == nil { try Self.refuseOpenAccess(to: cluster, files: .unrestricted, users: .unrestricted) }
                findings = ClusterFindings.all(of: cluster) + Self.peerFindings(of: cluster)
                return
            }
            let own = try directory.map { directory throws(ExitFailure) in
                try NodeConfiguration(path: configurationPath, nodeName: nodeName, directory: directory)
            }
            let (cluster, node) =
                if let own { (cluster: own.cluster, node: own.node) } else {
                    try ClusterFile.clusterAndNode(at: configurationPath, named: nodeName)
                }
            let access = try Self.accessFinding(configurationPath, cluster, node, directory: directory)
            let directoryFindings = directory.map { DirectoryFindings(of: $0, cluster: cluster, node: node) }
            let ports =
                directoryFindings?.isInUse == true ? [] : Self.portFindings(of: node, cluster.settings) + Self.socketFindings(of: node)
            // List the findings in startup order, so that the first problem is the one on which the node would exit.
            findings =
                ClusterFindings.all(of: cluster) + [access] + Self.peerFindings(of: cluster) + (directoryFindings?.all ?? []) + ports
            findings.append(Self.openFileLimitFinding(cluster, node, directory: directory ?? ""))
        } catch {
            findings = [.problem(error)]
        }
    }

    /// Adds the problems that would not stop the node's start, but would make peers or clients reject it. Without `nodeName`, it checks the
    /// files of all nodes that are on this machine.
    package mutating func addAccessFindings(configurationPath: String, nodeName: String?) async {
        guard let cluster = try? ClusterFile.cluster(at: configurationPath) else { return }
        let access = AccessFindings(cluster: cluster, configurationPath: configurationPath)
        findings += AccessFiles.warnings(of: cluster, at: configurationPath).map(CheckFinding.note)
        guard let nodeName else { return findings += await access.checkAllNodes() }
        guard let node = cluster.node(named: nodeName) else { return }
        findings += await access.checkNode(node).filter { !findings.contains($0) }
    }

    static func requireUseOfInheritedSockets(by node: NodeDescription) throws(ExitFailure) {
        // The peer port is never inherited. Peers would keep connecting to a node that is down.
        let inheritable = [node.client, node.sentinel, node.http].compactMap { $0.map(node.listenAddress) }
        do { try InheritedSockets.requireEachIsUsed(by: inheritable, or: node.socket?.path) } catch { throw .configuration("\(error)") }
    }

    /// Throws if the node could not listen. Call this before migrating any file, since the previous release refuses migrated files.
    static func requireFreePorts(of node: NodeDescription, in cluster: ClusterDescription, directory: String) throws(ExitFailure) {
        try requireUseOfInheritedSockets(by: node)
        guard PortCheck.problem(of: node, cluster.settings) != nil else { return }
        // A port is in use. Prefer an error about the directory, such as that this node is already running. Check the ports again, since
        // that running process may have exited meanwhile.
        let found = DirectoryFindings(of: directory, cluster: cluster, node: node)
        guard !found.isInUse, let problem = PortCheck.problem(of: node, cluster.settings) else { return }
        throw found.startFailure ?? .unavailable(problem)
    }

    private static func accessFinding(
        _ configurationPath: String, _ cluster: ClusterDescription, _ node: NodeDescription, directory: String?
    ) throws(ExitFailure) -> CheckFinding {
        let (files, users) = try AccessFiles.read(configurationPath, cluster, node)
        var effective = users
        if let directory {
            effective = (try NodeUsers.readStoredChanges(in: directory) ?? ACLUserChanges()).applied(to: users)
            let protections = ProtectionMarkers(directory: directory)
            try protections.checkUsers(files: users, users: effective)
            try protections.checkEncryption(cluster.encryption, users: effective)
        }
        try refuseOpenAccess(to: cluster, files: users, users: effective)
        let encryption = files.encryption == nil ? "connections are not encrypted" : "connections are encrypted"
        if effective.locksEverybodyOut { return .note("\(encryption), and \(AccessFiles.noUserCanLogInWarning)") }
        guard effective.allowsAnonymousFullAccess else { return .intact("\(encryption), and clients need a user") }
        return cluster.needsClientCertificates
            ? .intact("\(encryption), and clients need a certificate") : .note("\(encryption), and \(AccessFiles.openAccessWarning(node))")
    }

    private static func refuseOpenAccess(to cluster: ClusterDescription, files: Users, users: Users) throws(ExitFailure) {
        try PasswordGuard(cluster, login: .decidedByClusterFile).checkRunning(with: files, users: users)
    }

    private static func peerFindings(of cluster: ClusterDescription) -> [CheckFinding] {
        cluster.unauthenticatedPeerWarning(of: cluster.nodes).map { [.note($0)] } ?? []
    }

    private static func portFindings(of node: NodeDescription, _ settings: ClusterSettings) -> [CheckFinding] {
        var ports = PortCheck.neededPorts(of: node, settings)
        if let http = node.http { ports.append(("http", node.listenAddress(for: http), .tcp)) }
        return ports.map { role, address, networkProtocol in
            let name = "\(role) port \(address) (\(networkProtocol.rawValue))"
            guard let problem = PortCheck.problem(with: address, networkProtocol) else { return .intact("\(name) is free") }
            let text = "\(name) can't be opened: \(problem)"
            return role == "http" ? .note("\(text); the node serves without it, and tries again") : .problem(.unavailable(text))
        }
    }

    private static func socketFindings(of node: NodeDescription) -> [CheckFinding] {
        guard let socket = node.socket else { return [] }
        guard let problem = PortCheck.problem(with: socket) else { return [.intact("socket \(socket.path) is free")] }
        return [.problem(.unavailable(problem))]
    }

    private static func openFileLimitFinding(_ cluster: ClusterDescription, _ node: NodeDescription, directory: String) -> CheckFinding {
        let openFiles = OpenFileBudget.withRaisedLimit()
        let usualMax = GatewayLimits().clientsMax
        let clientsMax = openFiles.clientsMax(cluster, node, directory: directory, loops: LoopPlacement.defaultCount(), atMost: usualMax)
        let text = "\(openFiles.limit) open files allow \(clientsMax) clients"
        return clientsMax < usualMax ? .note("\(text): raise the limit (ulimit -Hn, LimitNOFILE=) for up to \(usualMax)") : .intact(text)
    }
}
