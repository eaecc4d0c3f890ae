import Foundation
import NIOSSL
import SwiftASN1
import X509

/// What a node needs for encrypted connections, as read from its folder.
struct CertificateFiles {
    let authority: Authority
    let expiry: CertificateExpiry
    private let certificate: Certificate
    private let chain: [NIOSSLCertificate]
    private let key: NIOSSLPrivateKey

    init(folder: String, node: String) throws(EncryptionProblem) {
        let paths = CertificatePaths(folder: folder, node: node)
        let authorityPath = paths.authority
        let path = paths.certificate
        let keyPath = paths.key
        let authorityBytes = try Self.read(authorityPath)
        guard let authorities = try? NIOSSLCertificate.fromPEMBytes(authorityBytes), !authorities.isEmpty else {
            throw EncryptionProblem("\(authorityPath) has no certificate in PEM form")
        }
        authority = Authority(authorities)
        guard authority.roots.count == authorities.count else {
            throw EncryptionProblem("\(authorityPath) \(Certificate.unsupportedAlgorithmText)")
        }
        let bytes = try Self.read(path)
        do { chain = try NIOSSLCertificate.fromPEMBytes(bytes) } catch {
            throw EncryptionProblem("\(path) has no certificate in PEM form")
        }
        let keyBytes = try Self.read(keyPath)
        do { key = try NIOSSLPrivateKey(bytes: keyBytes, format: .pem) } catch {
            throw EncryptionProblem("\(keyPath) has no private key in PEM form, one with a password, or one of Ed448, secp256k1 or RSA-PSS")
        }
        guard let nodeCertificate = chain.first else { throw EncryptionProblem("\(path) has no certificate in PEM form") }
        guard let certificate = Certificate(nodeCertificate) else {
            throw EncryptionProblem("\(path) \(Certificate.unsupportedAlgorithmText)")
        }
        guard certificate.nodeNames.contains(node) else {
            throw EncryptionProblem(
                "\(path) is the certificate of \(certificate.nodeNames.first ?? "nobody"), and not of \(node): it needs that DNS name")
        }
        self.certificate = certificate
        let issuers = authority.issuers(of: chain.compactMap(Certificate.init))
        expiry = CertificateExpiry(nodeCertificate: certificate.notValidAfter, authority: issuers.map(\.notValidAfter).min())
    }

    /// Why peers that trust the same authority would refuse this node's certificate. Nil if they would accept it.
    func refusal() async -> EncryptionProblem? { if case .failure(let problem) = await authority.names(in: chain) { problem } else { nil } }

    /// Why a client that connects to `host` would refuse this node's certificate. Nil if it would accept it.
    func refusalByClients(at host: String) -> String? {
        if let uses = try? certificate.extensions.extendedKeyUsage, !uses.contains(.serverAuth) {
            return "its extended key usage lacks serverAuth"
        }
        let names = (try? certificate.extensions.subjectAlternativeNames) ?? SubjectAlternativeNames()
        guard let address = CertificateMaker.bytes(ofAddress: host) else {
            let parent = "*" + host.drop { $0 != "." }
            return certificate.nodeNames.contains { [host, parent].map { $0.lowercased() }.contains($0.lowercased()) }
                ? nil : "it lacks the name \(host)"
        }
        return names.contains(.ipAddress(ASN1OctetString(contentBytes: address[...]))) ? nil : "it lacks the address \(host)"
    }

    private static func read(_ path: String) throws(EncryptionProblem) -> [UInt8] {
        do { return Array(try Data(contentsOf: URL(fileURLWithPath: path))) } catch {
            let exists = FileManager.default.fileExists(atPath: path)
            throw EncryptionProblem(
                "\(path) can't be read; \(exists ? "let user \(getuid()) read it" : "put it there; for a new cluster, decree certificates makes it")"
            )
        }
    }

    /// The TLS context for connections to or from other nodes. Both sides present a certificate. The caller verifies it (see `Encryption`).
    func peerContext(isServer: Bool) throws -> NIOSSLContext {
        var configuration = isServer ? serverConfiguration : TLSConfiguration.makeClientConfiguration()
        configuration.certificateChain = chain.map { .certificate($0) }
        configuration.privateKey = .privateKey(key)
        authority.add(to: &configuration)
        configuration.certificateVerification = .noHostnameVerification
        configuration.minimumTLSVersion = .tlsv13
        return try NIOSSLContext(configuration: configuration)
    }

    func contextForClients(_ verification: CertificateVerification) throws -> NIOSSLContext {
        var configuration = serverConfiguration
        configuration.minimumTLSVersion = .tlsv12
        configuration.certificateVerification = verification
        authority.add(to: &configuration)
        return try NIOSSLContext(configuration: configuration)
    }

    private var serverConfiguration: TLSConfiguration {
        .makeServerConfiguration(certificateChain: chain.map { .certificate($0) }, privateKey: .privateKey(key))
    }
}

/// A problem with certificates or keys, described in one line for users.
package struct EncryptionProblem: Error, Hashable, CustomStringConvertible {
    package let description: String
    init(_ description: String) { self.description = description }
}

extension Certificate {
    /// The names that the certificate is issued to: its common name, and its DNS subject alternative names.
    var nodeNames: [String] {
        let common = subject.flatMap { $0 }.filter { $0.type == .RDNAttributeType.commonName }.compactMap { attribute -> String? in
            let value = ASN1Any(attribute.value)
            return (try? ASN1UTF8String(asn1Any: value)).map { String($0) } ?? (try? ASN1PrintableString(asn1Any: value)).map { String($0) }
        }
        let alternatives = (try? extensions.subjectAlternativeNames) ?? SubjectAlternativeNames()
        return common + alternatives.compactMap { if case .dnsName(let name) = $0 { name } else { nil } }
    }
}
