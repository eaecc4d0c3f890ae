import Crypto
package import Foundation
import SwiftASN1
import X509

/// Creates a cluster's certificate authority, and the certificates that it signs. All keys are P-256.
package struct CertificateMaker {
    private static let authorityValidityDays = 3650

    private let certificate: Certificate
    private let key: P256.Signing.PrivateKey
    private let now: Date

    /// A certificate and its private key, in PEM form.
    package struct CertificateAndKey {
        package let certificate: String
        package let key: String

        package init(certificate: String, key: String) {
            self.certificate = certificate
            self.key = key
        }
    }

    /// Creates a new authority for the cluster. Anyone who has its private key can act as a node.
    package init(cluster: String, now: Date) throws {
        let key = P256.Signing.PrivateKey()
        let name = try DistinguishedName { CommonName("Decree cluster \(cluster)") }
        certificate = try Certificate(
            version: .v3, serialNumber: Certificate.SerialNumber(), publicKey: Certificate.PublicKey(key.publicKey),
            notValidBefore: now - 3600, notValidAfter: now + Double(Self.authorityValidityDays * 86_400), issuer: name, subject: name,
            signatureAlgorithm: .ecdsaWithSHA256,
            extensions: try Certificate.Extensions {
                Critical(BasicConstraints.isCertificateAuthority(maxPathLength: nil))
                Critical(KeyUsage(keyCertSign: true, cRLSign: true))
                SubjectKeyIdentifier(hash: Certificate.PublicKey(key.publicKey))
            }, issuerPrivateKey: Certificate.PrivateKey(key))
        self.key = key
        self.now = now
    }

    package init(_ pair: CertificateAndKey, now: Date) throws {
        certificate = try Certificate(pemEncoded: pair.certificate)
        key = try P256.Signing.PrivateKey(pemRepresentation: pair.key)
        self.now = now
    }

    /// For about how many days the authority stays valid. No certificate that it signs lasts longer.
    package var remainingDays: Int { Int((certificate.notValidAfter.timeIntervalSince(now) / 86_400).rounded()) }

    /// Whether the private key matches the authority's certificate. If not, nothing that it signs would be accepted.
    package var keyMatchesCertificate: Bool { certificate.publicKey == Certificate.PublicKey(key.publicKey) }

    package func authority() throws -> CertificateAndKey {
        CertificateAndKey(certificate: try certificate.serializeAsPEM().pemString + "\n", key: key.pemRepresentation + "\n")
    }

    /// Issues a certificate. `hosts` are the addresses at which others reach the node, and are empty for a client.
    package func make(name: String, hosts: [String], days: Int) throws -> CertificateAndKey {
        let own = P256.Signing.PrivateKey()
        let names = hosts.map { host -> GeneralName in
            Self.bytes(ofAddress: host).map { .ipAddress(ASN1OctetString(contentBytes: $0[...])) } ?? .dnsName(host)
        }
        let leaf = try Certificate(
            version: .v3, serialNumber: Certificate.SerialNumber(), publicKey: Certificate.PublicKey(own.publicKey),
            notValidBefore: now - 3600, notValidAfter: min(now + Double(days) * 86_400, certificate.notValidAfter),
            issuer: certificate.subject, subject: try DistinguishedName { CommonName(name) }, signatureAlgorithm: .ecdsaWithSHA256,
            extensions: try Certificate.Extensions {
                Critical(BasicConstraints.notCertificateAuthority)
                Critical(KeyUsage(digitalSignature: true))
                try ExtendedKeyUsage(hosts.isEmpty ? [.clientAuth] : [.serverAuth, .clientAuth])
                try AuthorityKeyIdentifier(keyIdentifier: certificate.extensions.subjectKeyIdentifier?.keyIdentifier)
                if !names.isEmpty { SubjectAlternativeNames(names) }
            }, issuerPrivateKey: Certificate.PrivateKey(key))
        return CertificateAndKey(certificate: try leaf.serializeAsPEM().pemString + "\n", key: own.pemRepresentation + "\n")
    }

    /// The bytes of an IPv4 or IPv6 address. Nil if `host` is a name.
    static func bytes(ofAddress host: String) -> [UInt8]? {
        var short = in_addr()
        var long = in6_addr()
        if inet_pton(AF_INET, host, &short) == 1 { return withUnsafeBytes(of: short) { Array($0) } }
        if inet_pton(AF_INET6, host, &long) == 1 { return withUnsafeBytes(of: long) { Array($0) } }
        return nil
    }
}
