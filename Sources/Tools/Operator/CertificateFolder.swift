import DecreeClient
package import DecreeClusterFile
import DecreeEncryption
import DecreeSharding
import Foundation

/// `decree certificates`: creates the cluster's certificate authority, and a certificate for each node.
package struct CertificateFolder {
    private let path: String
    private let days: Int

    package init(_ path: String, days: Int) {
        self.path = path
        self.days = days
    }

    /// Makes the certificates of all nodes, or one for a client. An existing authority signs them.
    package func issueCertificates(configurationPath: String, client: String?) throws(ExitFailure) {
        let cluster = try ClusterFile.cluster(at: configurationPath)
        if let client, cluster.node(named: client) != nil {
            throw .configuration("\(client) is a node: whoever has that certificate could take its place; choose another name")
        }
        guard client != "authority", cluster.node(named: "authority") == nil else {
            throw .configuration("authority.pem and authority.key are the files of the cluster's authority: choose another name")
        }
        try OutputFile.makeDirectories(path, mode: 0o777)
        do {
            let maker = try authority(cluster.name)
            let days = try validDays(by: maker)
            if let client {
                try write(try maker.make(name: client, hosts: [], days: days), client)
                return printNow("\(path)/\(client).pem and .key: for a client, valid for \(counted(days, "day"))")
            }
            for node in cluster.nodes {
                let named = [node.peer.host, node.client.host, node.sentinel?.host, node.http?.host, node.listen]
                let hosts = Set(named.compactMap { $0 } + ["localhost", "127.0.0.1"])
                try write(try maker.make(name: node.name, hosts: hosts.subtracting(["0.0.0.0", "::"]).sorted(), days: days), node.name)
                printNow("\(path)/\(node.name).pem and .key: for node \(node.name), valid for \(counted(days, "day"))")
            }
        } catch let failure as ExitFailure {
            throw failure
        } catch {
            throw .inputOutput("the certificates can't be made: \(error)")
        }
        printNow("give each node \(path)/authority.pem and its own two files, and keep authority.key where no node is")
    }

    /// The validity period of new certificates, limited by the authority's own. Throws if the authority can't issue a valid certificate.
    private func validDays(by maker: CertificateMaker) throws(ExitFailure) -> Int {
        guard maker.keyMatchesCertificate else {
            throw .configuration("\(path)/authority.key is not the key of the first certificate in authority.pem")
        }
        let advice = "see \"A new authority\" in docs/security.md"
        guard maker.remainingDays > 0 else { throw .configuration("\(path)/authority.pem has expired, or does so today: \(advice)") }
        if maker.remainingDays < days { printWarning("the authority expires in \(counted(maker.remainingDays, "day")): \(advice)") }
        return min(days, maker.remainingDays)
    }

    private func authority(_ cluster: String) throws -> CertificateMaker {
        let certificatePath = "\(path)/authority.pem"
        let keyPath = "\(path)/authority.key"
        guard Glibc.access(certificatePath, F_OK) == 0 || errno != ENOENT else {
            let maker = try CertificateMaker(cluster: cluster, now: Date())
            try write(try maker.authority(), "authority")
            printNow("\(certificatePath) and .key: the authority of cluster \(cluster)")
            return maker
        }
        guard let key = try? String(contentsOfFile: keyPath, encoding: .utf8) else {
            if Glibc.access(keyPath, R_OK) != 0, errno != ENOENT { throw OutputFile.failure("read", keyPath) }
            throw ExitFailure.configuration("\(keyPath) is not there: put the authority's key back to let it sign more certificates")
        }
        return try CertificateMaker(
            CertificateMaker.CertificateAndKey(certificate: try String(contentsOfFile: certificatePath, encoding: .utf8), key: key),
            now: Date())
    }

    /// Writes a key, readable only by its owner, and then its certificate. An authority counts as created once its certificate exists.
    private func write(_ pair: CertificateMaker.CertificateAndKey, _ name: String) throws(ExitFailure) {
        // Delete any leftover file first, since overwriting it would keep its old permissions.
        unlink("\(path)/\(name).key.part")
        let key = try OutputFile("\(path)/\(name).key", mode: 0o600)
        let certificate = try OutputFile("\(path)/\(name).pem")
        // Make the certificate world-readable whatever the umask is, since a node may run as another user.
        chmod("\(path)/\(name).pem.part", 0o644)
        try key.write(Array(pair.key.utf8))
        try certificate.write(Array(pair.certificate.utf8))
        try key.finish(before: certificate)
    }
}
