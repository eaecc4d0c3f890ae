package import Foundation
package import NIOCore
import NIOSSL
package import Sharding
import SwiftASN1
import Synchronization
import X509

/// Encrypted connections of one node. Its files may be read again at any time; what is connected stays as it is.
package final class Encryption: Sendable {
    package let settings: EncryptionSettings
    private let folder: String
    private let node: String
    private let material: Mutex<Material>

    private struct Material {
        let roots: CertificateStore
        let expiresAt: Date
        let toPeers: NIOSSLContext
        let fromPeers: NIOSSLContext
        let fromClients: NIOSSLContext

        init(_ files: CertificateFiles, _ settings: EncryptionSettings) throws(EncryptionProblem) {
            roots = CertificateStore(files.roots)
            expiresAt = files.expiresAt
            do {
                toPeers = try files.peerContext(isServer: false)
                fromPeers = try files.peerContext(isServer: true)
                fromClients = try files.clientContext(needsCertificate: settings.clientsNeedCertificates)
            } catch { throw EncryptionProblem("the node's certificate and its private key do not belong together: \(error)") }
        }
    }

    /// `folder` is where the node's files are.
    package init(_ settings: EncryptionSettings, folder: String, node: String) throws(EncryptionProblem) {
        self.settings = settings
        self.folder = folder
        self.node = node
        material = Mutex(try Material(CertificateFiles(folder: folder, node: node), settings))
    }

    package var paths: [String] { ["authority.pem", "\(node).pem", "\(node).key"].map { "\(folder)/\($0)" } }

    package var expiresAt: Date { material.withLock { $0.expiresAt } }

    package func readAgain() throws(EncryptionProblem) {
        let new = try Material(CertificateFiles(folder: folder, node: node), settings)
        material.withLock { $0 = new }
    }

    // MARK: - Connections

    /// Encrypts a connection that this node dials. It fails unless `peer` answers. `refused` gets the reason, on the event loop.
    package func handler(dialling peer: String, refused: @escaping @Sendable (String) -> Void) throws -> any ChannelHandler {
        let (context, roots) = material.withLock { ($0.toPeers, $0.roots) }
        return try NIOSSLClientHandler(context: context, serverHostname: nil) { chain, promise in
            Self.verify(chain, roots, promise) { result in
                switch result {
                case .failure(let problem): refused(problem.description)
                case .success(let names) where !names.contains(peer):
                    refused("its certificate is that of \(names.first ?? "nobody"), and not of \(peer)")
                    return false
                case .success: return true
                }
                return false
            }
        }
    }

    /// Encrypts a connection that a peer has dialled. `certified` gets the names in its certificate before anything else comes from it.
    package func handler(
        forPeer certified: @escaping @Sendable ([String]) -> Void, refused: @escaping @Sendable (String) -> Void
    ) -> any ChannelHandler {
        let (context, roots) = material.withLock { ($0.fromPeers, $0.roots) }
        return NIOSSLServerHandler(context: context) { chain, promise in
            Self.verify(chain, roots, promise) { result in
                switch result {
                case .failure(let problem):
                    refused(problem.description)
                    return false
                case .success(let names):
                    certified(names)
                    return true
                }
            }
        }
    }

    package func handlerForClient() -> any ChannelHandler {
        NIOSSLServerHandler(context: material.withLock { $0.fromClients })
    }

    /// Whether a connection has ended because the other side has refused this node's certificate. The library names TLS alerts only in its texts.
    package static func isRefusal(_ error: any Error) -> Bool { "\(error)".contains("ALERT_CERTIFICATE_UNKNOWN") }

    /// Checks a chain of certificates against the authority. `accepts` is called on the event loop.
    private static func verify(
        _ chain: [NIOSSLCertificate], _ roots: CertificateStore, _ promise: EventLoopPromise<NIOSSLVerificationResult>,
        _ accepts: @escaping @Sendable (Result<[String], EncryptionProblem>) -> Bool
    ) {
        let checked = promise.futureResult.eventLoop.makePromise(of: Result<[String], EncryptionProblem>.self)
        checked.completeWithTask { await names(in: chain, roots) }
        checked.futureResult.map { accepts($0) ? .certificateVerified : .failed }.cascade(to: promise)
    }

    private static func names(in chain: [NIOSSLCertificate], _ roots: CertificateStore) async -> Result<[String], EncryptionProblem> {
        let certificates = chain.compactMap { try? Certificate(derEncoded: $0.toDERBytes()) }
        guard let leaf = certificates.first, certificates.count == chain.count else {
            return .failure(EncryptionProblem("it shows no certificate"))
        }
        let name = leaf.nodeNames.first ?? "nobody"
        // The verifier does not say which of its rules was broken, and these two are what people have to know.
        guard leaf.notValidAfter > Date() else {
            return .failure(EncryptionProblem("the certificate of \(name) has expired, on \(leaf.notValidAfter.formatted(.iso8601))"))
        }
        guard leaf.notValidBefore <= Date() else {
            return .failure(EncryptionProblem("the certificate of \(name) is not valid yet: is a clock wrong?"))
        }
        var verifier = Verifier(rootCertificates: roots) { RFC5280Policy() }
        switch await verifier.validate(leaf: leaf, intermediates: CertificateStore(certificates.dropFirst())) {
        case .validCertificate: return .success(leaf.nodeNames)
        case .couldNotValidate: return .failure(EncryptionProblem("the certificate of \(name) is not from this cluster's authority"))
        }
    }
}
