package import DecreeClusterFile
import Foundation
package import NIOSSL

/// The certificate that a `decree` command presents to a cluster with `clients: certified`.
package struct ClientCertificate: Hashable, Sendable {
    package let chain: [NIOSSLCertificate]
    private let key: NIOSSLPrivateKey

    /// Without `keyPath`, the key is in `NAME.key` next to `NAME.pem`, as `decree certificates` writes them, or else in the certificate's
    /// file.
    package init(path: String, keyPath: String?, hasKeyOption: Bool = true) throws(ExitFailure) {
        let beside = (path as NSString).deletingPathExtension + ".key"
        let keyFile = keyPath ?? (FileManager.default.fileExists(atPath: beside) ? beside : path)
        let advice = hasKeyOption ? nil : "put the certificate's key into \(beside)"
        let certificateBytes = try Self.read(path)
        let keyBytes = try Self.read(keyFile)
        guard let chain = try? NIOSSLCertificate.fromPEMBytes(certificateBytes), !chain.isEmpty else {
            throw .configuration("\(path) has no certificate in PEM form: decree certificates --client NAME makes one")
        }
        guard let key = try? NIOSSLPrivateKey(bytes: keyBytes, format: .pem, passphraseCallback: { $0([UInt8]()) }) else {
            throw .configuration(
                "\(keyFile) has no private key in PEM form, or one with a password: \(advice ?? "name the key's file with --key")")
        }
        self.chain = chain
        self.key = key
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.trustRoots = .certificates(chain)
        add(to: &configuration)
        guard (try? NIOSSLContext(configuration: configuration)) != nil else {
            throw .configuration(
                "the key in \(keyFile) does not belong to the certificate in \(path): \(advice ?? "name the right one with --key")")
        }
    }

    package func add(to configuration: inout TLSConfiguration) {
        configuration.certificateChain = chain.map { .certificate($0) }
        configuration.privateKey = .privateKey(key)
    }

    private static func read(_ path: String) throws(ExitFailure) -> [UInt8] {
        do { return Array(try FileText.read(path).utf8) } catch { throw .configuration("\(error)") }
    }
}
