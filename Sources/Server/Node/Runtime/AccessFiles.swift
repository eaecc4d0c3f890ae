// This import looks unused, but the compiler may attribute the fields of `timespec` and `stat` to it: several modules include their header.
import CDispatch
import CoreFoundation
import DecreeClusterFile
import DecreeEncryption
import DecreeGateway
import DecreeSharding
import Foundation

/// The node's TLS certificates and ACL users. The node reloads them when their files change.
struct AccessFiles: Sendable {
    let encryption: Encryption?
    private let configurationPath: String
    /// The state of the user files when the node first read them, so that `watch` notices an edit made during startup.
    private let initialUserFileStamps: [FileStamp]
    private let initialCertificateStamps: [FileStamp]

    init(configurationPath: String, cluster: ClusterDescription, node: String) throws(ConfigurationProblem) {
        self.configurationPath = configurationPath
        initialUserFileStamps = Self.pathsOfUsers(of: cluster, at: configurationPath).map(FileStamp.init)
        guard let settings = cluster.encryption else {
            if let text = Self.monitoringProblem(of: cluster) { throw ConfigurationProblem(file: configurationPath, line: nil, text: text) }
            encryption = nil
            initialCertificateStamps = []
            return
        }
        try Self.refuseBooleanAsPath(settings.folder, of: "tls", naming: "folder of the certificates", in: configurationPath)
        let folder = Self.path(settings.folder, besides: configurationPath)
        do throws(EncryptionProblem) { encryption = try Encryption(settings, folder: folder, node: node) } catch {
            throw ConfigurationProblem(file: configurationPath, line: nil, text: "tls: \(error)")
        }
        initialCertificateStamps = (encryption?.paths ?? []).map(FileStamp.init)
    }

    /// Reads a node's certificates and users. An error in them is a configuration failure.
    static func read(
        _ configurationPath: String, _ cluster: ClusterDescription, _ node: NodeDescription
    ) throws(ExitFailure) -> (files: AccessFiles, users: Users) {
        do throws(ConfigurationProblem) {
            let files = try AccessFiles(configurationPath: configurationPath, cluster: cluster, node: node.name)
            return (files, try files.users(cluster))
        } catch { throw .configuration("\(error)") }
    }

    /// The warning for a cluster that requires no password.
    static func openAccessWarning(_ node: NodeDescription) -> String {
        "everybody who reaches \(node.client) may read and write everything"
    }

    static let noUserCanLogInWarning = "no user can log in, so every client and tool is refused: add a user that is on and has a password"

    /// Warnings about what is valid but probably a mistake in the cluster file, the users file and the passwords.
    static func warnings(of cluster: ClusterDescription, at configurationPath: String) -> [String] {
        var paths = [configurationPath]
        if case .file(let name)? = cluster.users { paths.append(path(name, besides: configurationPath)) }
        let invisible = paths.flatMap { InvisibleCharacters(in: (try? FileText.read($0)) ?? "", file: $0).warnings.prefix(3) }
        return invisible.map(\.description) + ((try? UsersText(of: cluster, at: configurationPath))?.passwordWarnings ?? [])
    }

    /// Throws if a path is `true`, `false` or the like. Allows it if such a file exists, since earlier releases advised creating one.
    static func refuseBooleanAsPath(_ name: String, of field: String, naming subject: String, in configurationPath: String)
        throws(ConfigurationProblem)
    {
        guard ClusterFile.isBooleanWord(name), access(path(name, besides: configurationPath), F_OK) != 0 else { return }
        throw ConfigurationProblem(
            file: configurationPath, line: nil, text: "\(field): '\(name)' is no path: name the \(subject), or leave the field out")
    }

    /// Resolves a path from the cluster file. A relative path is relative to that file's folder.
    static func path(_ path: String, besides configurationPath: String) -> String {
        URL(fileURLWithPath: path, relativeTo: URL(fileURLWithPath: configurationPath).deletingLastPathComponent()).path
    }

    /// Why the `monitoring` setting can't work without `tls`, or nil. Nodes query each other's HTTP ports, and authenticate there by
    /// certificate. A single node has no peers to query.
    static func monitoringProblem(of cluster: ClusterDescription) -> String? {
        guard cluster.encryption == nil else { return nil }
        switch cluster.settings.monitoring {
        case .open: return nil
        case .tls: return "monitoring: it needs the certificates of tls:"
        case .users:
            return cluster.nodes.count == 1
                ? nil : "monitoring: it needs the certificates of tls: with several nodes; add them, or write open"
        }
    }

    private func users(_ cluster: ClusterDescription) throws(ConfigurationProblem) -> Users {
        try UsersText(of: cluster, at: configurationPath)?.users() ?? .unrestricted
    }

    // MARK: - Changes

    enum Change: Sendable {
        /// The cluster file was reloaded. A `users` change follows, unless the users are invalid.
        case clusterFile(needsClientCertificates: Bool)
        case users(Users, needsClientCertificates: Bool, warnings: [String])
        case certificates
        case problem(String)
    }

    /// Polls the files every second, until the task is cancelled. If a file can't be read, the node keeps its previous contents.
    /// `clusterFile` must be a stamp from before the node read the cluster file.
    func watch(since clusterFile: FileStamp, _ changed: @Sendable (Change) async -> Void) async {
        var userStamps = [clusterFile] + initialUserFileStamps
        var certificateStamps = initialCertificateStamps
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            let stamps = (encryption?.paths ?? []).map(FileStamp.init)
            if stamps != certificateStamps, let encryption {
                certificateStamps = stamps
                do throws(EncryptionProblem) {
                    try encryption.reloadFiles()
                    await changed(.certificates)
                } catch { await changed(.problem("the certificates stay as they were: \(error)")) }
            }
            guard userStamps.contains(where: \.isOutdated) else { continue }
            // Take the stamps before reading, so that the next poll notices a change made during the read.
            userStamps = [FileStamp(configurationPath)]
            do throws(ConfigurationProblem) {
                let cluster = try ClusterFile.load(path: configurationPath)
                userStamps += Self.pathsOfUsers(of: cluster, at: configurationPath).map(FileStamp.init)
                await changed(.clusterFile(needsClientCertificates: cluster.needsClientCertificates))
                let warnings = Self.warnings(of: cluster, at: configurationPath)
                await changed(.users(try users(cluster), needsClientCertificates: cluster.needsClientCertificates, warnings: warnings))
            } catch { await changed(.problem("the users stay as they were: \(error)")) }
        }
    }

    private static func pathsOfUsers(of cluster: ClusterDescription, at configurationPath: String) -> [String] {
        var paths: [String] = []
        if case .file(let name)? = cluster.users { paths.append(Self.path(name, besides: configurationPath)) }
        return paths + ((try? UsersText(of: cluster, at: configurationPath))?.passwordPaths ?? [])
    }
}

/// A file's inode, size and modification time. It changes when the file is replaced or modified.
struct FileStamp: Hashable {
    private let path: String
    private let statValues: [Int]

    var isOutdated: Bool { self != FileStamp(path) }

    init(_ path: String) {
        self.path = path
        var status = stat()
        statValues =
            stat(path, &status) == 0 ? [Int(status.st_ino), Int(status.st_size), status.st_mtim.tv_sec, status.st_mtim.tv_nsec] : []
    }
}
