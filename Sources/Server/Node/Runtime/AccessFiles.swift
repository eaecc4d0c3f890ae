// Several modules include the headers of `timespec` and `stat`, and the compiler may assign their fields to this one.
import CDispatch
import ClusterFile
import CoreFoundation
import Encryption
import Foundation
import Gateway
import Sharding

/// The node's TLS certificates and ACL users. The node reloads them when their files change.
struct AccessFiles: Sendable {
    let encryption: Encryption?
    private let configurationPath: String

    init(configurationPath: String, cluster: ClusterDescription, node: String) throws(ConfigurationProblem) {
        self.configurationPath = configurationPath
        guard let settings = cluster.encryption else {
            guard cluster.settings.monitoring == .open else {
                throw ConfigurationProblem(file: configurationPath, line: nil, text: "monitoring: it needs the certificates of tls:")
            }
            encryption = nil
            return
        }
        let folder = Self.path(settings.folder, besides: configurationPath)
        do throws(EncryptionProblem) { encryption = try Encryption(settings, folder: folder, node: node) } catch {
            throw ConfigurationProblem(file: configurationPath, line: nil, text: "tls: \(error)")
        }
    }

    /// Reads a node's certificates and users. An error in them ends the command.
    static func read(
        _ configurationPath: String, _ cluster: ClusterDescription, _ node: NodeDescription
    ) throws(ExitFailure) -> (files: AccessFiles, users: Users) {
        do throws(ConfigurationProblem) {
            let files = try AccessFiles(configurationPath: configurationPath, cluster: cluster, node: node.name)
            return (files, try files.users(cluster))
        } catch { throw .configuration("\(error)") }
    }

    /// The warning for a cluster without users.
    static func openText(_ node: NodeDescription) -> String { "everybody who reaches \(node.client) may read and write everything" }

    /// A relative path in the cluster file is relative to that file's folder.
    static func path(_ path: String, besides configurationPath: String) -> String {
        URL(fileURLWithPath: path, relativeTo: URL(fileURLWithPath: configurationPath).deletingLastPathComponent()).path
    }

    func users(_ cluster: ClusterDescription) throws(ConfigurationProblem) -> Users { try Self.users(cluster, of: configurationPath) }

    static func users(_ cluster: ClusterDescription, of configurationPath: String) throws(ConfigurationProblem) -> Users {
        switch cluster.users {
        case nil: return .everybody
        case .text(let text, let firstLine): return try Self.users(text, file: configurationPath, firstLine: firstLine)
        case .file(let name):
            let path = Self.path(name, besides: configurationPath)
            return try Self.users(try FileText.read(path), file: path, firstLine: 1)
        }
    }

    private static func users(_ text: String, file: String, firstLine: Int) throws(ConfigurationProblem) -> Users {
        do throws(UsersProblem) { return try Users(text: text) } catch {
            throw ConfigurationProblem(file: file, line: firstLine + error.line - 1, text: error.text)
        }
    }

    // MARK: - Changes

    /// The result of a reload.
    enum Change: Sendable {
        case users(Users)
        case certificates
        case problem(String)
    }

    /// Polls the files every second, until the task is cancelled. If a file can't be read, the node keeps what it had.
    func watch(_ changed: @Sendable (Change) async -> Void) async {
        var cluster = try? ClusterFile.load(path: configurationPath)
        var userStamps = stamps(ofUsers: cluster)
        var certificateStamps = (encryption?.paths ?? []).map(FileStamp.init)
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            let stamps = (encryption?.paths ?? []).map(FileStamp.init)
            if stamps != certificateStamps, let encryption {
                certificateStamps = stamps
                do throws(EncryptionProblem) {
                    try encryption.readAgain()
                    await changed(.certificates)
                } catch { await changed(.problem("the certificates stay as they were: \(error)")) }
            }
            guard self.stamps(ofUsers: cluster) != userStamps else { continue }
            do throws(ConfigurationProblem) {
                let new = try ClusterFile.load(path: configurationPath)
                let users = try users(new)
                cluster = new
                await changed(.users(users))
            } catch { await changed(.problem("the users stay as they were: \(error)")) }
            userStamps = self.stamps(ofUsers: cluster)
        }
    }

    private func stamps(ofUsers cluster: ClusterDescription?) -> [FileStamp] {
        var paths = [configurationPath]
        if case .file(let name)? = cluster?.users { paths.append(Self.path(name, besides: configurationPath)) }
        return paths.map(FileStamp.init)
    }
}

/// Changes when a file is replaced or modified.
private struct FileStamp: Hashable {
    private let numbers: [Int]

    init(_ path: String) {
        var status = stat()
        numbers = stat(path, &status) == 0 ? [Int(status.st_ino), Int(status.st_size), status.st_mtim.tv_sec, status.st_mtim.tv_nsec] : []
    }
}
