import DecreeClusterFile
import DecreeEncryption
import DecreeSharding
import DecreeStatus
import Foundation

/// Checks the users file and the nodes' certificates for `decree check`. `StartCheck` checks that a node can read its own files.
struct AccessFindings {
    let cluster: ClusterDescription
    let configurationPath: String

    /// Checks the users, and each node's certificate. A missing file only gives a note, since it may exist on other machines.
    func checkAllNodes() async -> [CheckFinding] {
        var findings = checkUsersFile()
        if cluster.settings.monitoring == .users, cluster.users == nil {
            findings.append(.note("monitoring: users has no effect while the cluster has no users"))
        }
        guard let settings = cluster.encryption else {
            return findings + (AccessFiles.monitoringProblem(of: cluster).map { [CheckFinding.problem(.configuration($0))] } ?? [])
        }
        do throws(ConfigurationProblem) {
            try AccessFiles.refuseBooleanAsPath(settings.folder, of: "tls", naming: "folder of the certificates", in: configurationPath)
        } catch { return findings + [.problem(.configuration("\(error)"))] }
        let folder = AccessFiles.path(settings.folder, besides: configurationPath)
        let present: [NodeDescription] = cluster.nodes.filter {
            FileManager.default.isReadableFile(atPath: CertificatePaths(folder: folder, node: $0.name).key)
        }
        for node in present { findings += await checkNode(node) }
        let absent = cluster.nodes.filter { !present.contains($0) }.map(\.name)
        return findings
            + (absent.isEmpty ? [] : [.note("\(folder) has no key of \(NameList.text(absent)) to read: check there, with --node")])
    }

    private func checkUsersFile() -> [CheckFinding] {
        var findings: [CheckFinding] = []
        if case .file(let name)? = cluster.users {
            let path = AccessFiles.path(name, besides: configurationPath)
            guard FileManager.default.isReadableFile(atPath: path) || ClusterFile.isBooleanWord(name) else {
                return [.note("\(path) can't be read here: no node starts without it")]
            }
            findings = [.intact("the users of \(path) can be read")]
        }
        let text: UsersText?
        do throws(ConfigurationProblem) {
            text = try UsersText(of: cluster, at: configurationPath)
            _ = try text?.passwordSources()
        } catch { return [.problem(.configuration("\(error)"))] }
        if let text, text.locksEverybodyOut { return [.note("\(text.path): \(AccessFiles.noUserCanLogInWarning)")] }
        do throws(ConfigurationProblem) { _ = try text?.users() } catch { findings.append(.note("no node would start here: \(error)")) }
        return findings
    }

    func checkNode(_ node: NodeDescription) async -> [CheckFinding] {
        let files: AccessFiles
        do { files = try AccessFiles(configurationPath: configurationPath, cluster: cluster, node: node.name) } catch {
            return [.problem(.configuration("\(error)"))]
        }
        guard let encryption = files.encryption else { return [] }
        if let refusal = await encryption.refusal() {
            let text = "other nodes refuse \(node.name): \(refusal)"
            return [cluster.nodes.count > 1 ? .problem(.configuration(text)) : .note(text)]
        }
        let expiry = StatusDocument.Certificate(encryption.expiry).findings(of: node.name).map { "\($0.text) \($0.advice)" }
        let clients: String? = encryption.refusalByClients(at: node.client.host).map {
            "clients refuse the certificate of \(node.name): \($0)"
        }
        let end = min(encryption.expiry.nodeCertificate, encryption.expiry.authority ?? .distantFuture).formatted(.iso8601)
        return [.intact("the certificate of \(node.name) is from the authority, and is valid until \(end)")]
            + (expiry + [clients].compactMap(\.self)).map(CheckFinding.note)
    }
}
