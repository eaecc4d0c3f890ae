import Foundation
package import NIOCore
package import NIOSSL
import SwiftASN1
import Synchronization
import X509

/// The trusted CA certificates in `authority.pem`. Each is treated as a root, even if another CA issued it.
package struct Authority: Sendable {
    /// The signature algorithms allowed in a handshake. NIOSSL's default list lacks Ed25519 and P-521.
    private static let handshakeSignatures: [NIOSSL.SignatureAlgorithm] = [
        .ecdsaSecp256R1Sha256, .ecdsaSecp384R1Sha384, .ecdsaSecp521R1Sha512, .ed25519, .rsaPssRsaeSha256, .rsaPssRsaeSha384,
        .rsaPssRsaeSha512, .rsaPkcs1Sha256, .rsaPkcs1Sha384, .rsaPkcs1Sha512,
    ]
    private static let certificateSignatures: [Certificate.SignatureAlgorithm] = [
        .ecdsaWithSHA256, .ecdsaWithSHA384, .ecdsaWithSHA512, .ed25519, .sha1WithRSAEncryption, .sha256WithRSAEncryption,
        .sha384WithRSAEncryption, .sha512WithRSAEncryption,
    ]

    /// Caches the last parsed `Authority`. Tools load theirs for each connection, and a system trusts over a hundred CAs.
    private static let lastParsed = Mutex<Authority?>(nil)

    private let certificates: [NIOSSLCertificate]
    let roots: [Certificate]
    /// Whether this type must verify chains itself, because a root is not self-signed. NIOSSL requires a self-signed root.
    let needsCustomVerification: Bool

    package init(_ certificates: [NIOSSLCertificate]) {
        let known = Self.lastParsed.withLock { $0?.certificates == certificates ? $0 : nil }
        let roots = known?.roots ?? certificates.compactMap(Certificate.init)
        (self.certificates, self.roots) = (certificates, roots)
        needsCustomVerification = known?.needsCustomVerification ?? !Set(roots.map(\.subject)).isSuperset(of: roots.map(\.issuer))
        Self.lastParsed.withLock { [self] in $0 = self }
    }

    package func add(to configuration: inout TLSConfiguration) {
        configuration.trustRoots = .certificates(certificates)
        configuration.verifySignatureAlgorithms = Self.handshakeSignatures
    }

    /// Makes the TLS handler for the client side of a connection. NIOSSL checks the server's name.
    package func handler(_ context: NIOSSLContext, serverName: String?) throws -> any ChannelHandler {
        guard needsCustomVerification else { return try NIOSSLClientHandler(context: context, serverHostname: serverName) }
        return try NIOSSLClientHandler(context: context, serverHostname: serverName) { chain, promise in
            verify(chain, promise) { (try? $0.get()) != nil }
        }
    }

    /// Verifies a certificate chain. `accepts` is called on the event loop, with the leaf certificate's names or with the failure.
    func verify(
        _ chain: [NIOSSLCertificate], _ promise: EventLoopPromise<NIOSSLVerificationResult>,
        _ accepts: @escaping @Sendable (Result<[String], EncryptionProblem>) -> Bool
    ) {
        let checked: EventLoopPromise<Result<[String], EncryptionProblem>> = promise.futureResult.eventLoop.makePromise()
        checked.completeWithTask { await names(in: chain) }
        checked.futureResult.map { accepts($0) ? .certificateVerified : .failed }.cascade(to: promise)
    }

    func names(in shown: [NIOSSLCertificate]) async -> Result<[String], EncryptionProblem> {
        let chain = shown.compactMap(Certificate.init)
        guard let leaf = chain.first, chain.count == shown.count else {
            return .failure(
                EncryptionProblem(shown.isEmpty ? "it presents no certificate" : "its certificate \(Certificate.unsupportedAlgorithmText)"))
        }
        var verifier = Verifier<AnyPolicy>(rootCertificates: CertificateStore(roots)) {
            AnyPolicy {
                RFC5280Policy()
                TLSExtensionsPolicy()
            }
        }
        switch await verifier.validate(leaf: leaf, intermediates: CertificateStore(chain.dropFirst())) {
        case .validCertificate: return .success(leaf.nodeNames)
        case .couldNotValidate(let failures):
            let reason =
                if failures.isEmpty {
                    "is not from this cluster's authority"
                } else if !TLSExtensionsPolicy.allowsTLS(leaf) {
                    "is refused: \(TLSExtensionsPolicy.wrongUsageReason)"
                } else {
                    "is refused: an issuer lacks CA:TRUE, or its path length or name constraints forbid it; openssl verify says which"
                }
            return .failure(EncryptionProblem(refusalCause(in: chain, otherwise: reason)))
        }
    }

    /// Returns the issuers above the leaf certificate, nearest first. If two have the same name, the one that expires later is used.
    func issuers(of chain: [Certificate]) -> [Certificate] {
        guard let leaf = chain.first else { return [] }
        let path: UnfoldFirstSequence<Certificate> = sequence(first: leaf) { last in
            guard !roots.contains(last) else { return nil }
            let trusted = roots.filter { $0.subject == last.issuer }
            let shown = chain.filter { $0.subject == last.issuer && $0 != last }
            return (trusted.isEmpty ? shown : trusted).max { $0.notValidAfter < $1.notValidAfter }
        }
        return Array(path.dropFirst().prefix(chain.count))
    }

    /// Finds out why a chain was refused, since the verifier does not say which rule was broken.
    private func refusalCause(in chain: [Certificate], otherwise: String) -> String {
        let own = "the certificate of \(chain[0].nodeNames.first ?? "nobody")"
        for certificate in [chain[0]] + issuers(of: chain) {
            let name = certificate == chain[0] ? own : "the authority \(certificate.subject)"
            guard certificate.notValidAfter > Date() else {
                return "\(name) has expired, on \(certificate.notValidAfter.formatted(.iso8601))"
            }
            guard certificate.notValidBefore <= Date() else { return "\(name) is not valid yet: is a clock wrong?" }
            guard roots.contains(certificate) || Self.certificateSignatures.contains(certificate.signatureAlgorithm) else {
                return "\(name) has a signature that nodes can't check, such as RSA-PSS: have it signed with ECDSA, Ed25519 or PKCS #1"
            }
            let known = RFC5280Policy().verifyingCriticalExtensions + TLSExtensionsPolicy().verifyingCriticalExtensions
            if let unknown = certificate.extensions.first(where: { $0.critical && !known.contains($0.oid) }) {
                return
                    "\(name) has the critical extension \(unknown.oid), which nodes do not know: reissue it with that extension not marked critical"
            }
        }
        return "\(own) \(otherwise)"
    }
}

/// A policy that accepts a critical subject alternative name, and a critical extended key usage if that allows TLS.
private struct TLSExtensionsPolicy: VerifierPolicy {
    static let wrongUsageReason: String = "its extended key usage has neither serverAuth nor clientAuth"

    let verifyingCriticalExtensions: [ASN1ObjectIdentifier] = [.X509ExtensionID.subjectAlternativeName, .X509ExtensionID.extendedKeyUsage]

    func chainMeetsPolicyRequirements(chain: UnverifiedCertificateChain) -> PolicyEvaluationResult {
        Self.allowsTLS(chain.leaf) ? .meetsPolicy : .failsToMeetPolicy(reason: Self.wrongUsageReason)
    }

    static func allowsTLS(_ leaf: Certificate) -> Bool {
        guard leaf.extensions[oid: .X509ExtensionID.extendedKeyUsage]?.critical == true, let uses = try? leaf.extensions.extendedKeyUsage
        else { return true }
        return uses.contains { $0 == .serverAuth || $0 == .clientAuth || $0 == .any }
    }
}

extension Certificate {
    static let unsupportedAlgorithmText: String =
        "has a key or a signature that nodes can't use: they know P-256, P-384, P-521, Ed25519 and RSA from 2,048 bits on, and no RSA-PSS"

    init?(_ certificate: NIOSSLCertificate) { try? self.init(derEncoded: certificate.toDERBytes()) }
}
