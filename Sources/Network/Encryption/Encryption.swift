package import DecreeSharding
import Foundation
package import NIOCore
import NIOSSL
import Synchronization

/// Makes the TLS handlers for a node's connections. The certificate files may be reloaded at any time, without affecting open connections.
package final class Encryption: Sendable {
    package let settings: EncryptionSettings
    private let folder: String
    private let node: String
    private let contexts: Mutex<Contexts>

    private struct Contexts {
        let files: CertificateFiles
        let toPeers: NIOSSLContext
        let fromPeers: NIOSSLContext
        let fromClients: NIOSSLContext
        /// The context for the HTTP port. A client certificate is optional there: nodes present one, and browsers do not.
        let fromBrowsers: NIOSSLContext

        init(_ files: CertificateFiles, _ settings: EncryptionSettings) throws(EncryptionProblem) {
            self.files = files
            do {
                toPeers = try files.peerContext(isServer: false)
                fromPeers = try files.peerContext(isServer: true)
                fromClients = try files.contextForClients(settings.clientsNeedCertificates ? .noHostnameVerification : .none)
                fromBrowsers = try files.contextForClients(.optionalVerification)
            } catch { throw EncryptionProblem("the node's certificate and its private key do not belong together: replace both files") }
        }
    }

    package init(_ settings: EncryptionSettings, folder: String, node: String) throws(EncryptionProblem) {
        self.settings = settings
        self.folder = folder
        self.node = node
        contexts = Mutex(try Contexts(CertificateFiles(folder: folder, node: node), settings))
    }

    package var paths: [String] { CertificatePaths(folder: folder, node: node).all }

    package var expiry: CertificateExpiry { contexts.withLock { $0.files.expiry } }

    /// Why peers that trust the same authority would refuse this node's certificate. Nil if they would accept it.
    package func refusal() async -> EncryptionProblem? { await contexts.withLock { $0.files }.refusal() }

    package func refusalByClients(at host: String) -> String? { contexts.withLock { $0.files }.refusalByClients(at: host) }

    package func reloadFiles() throws(EncryptionProblem) {
        let new = try Contexts(CertificateFiles(folder: folder, node: node), settings)
        contexts.withLock { $0 = new }
    }

    // MARK: - Connections

    /// Encrypts a connection that this node dials. It fails unless the certificate is that of `peer`. `shown` is called on the event loop
    /// once the other side has presented a certificate, with the reason if it is refused.
    package func handler(dialling peer: String, shown: @escaping @Sendable (_ refusal: String?) -> Void) throws -> any ChannelHandler {
        let (context, authority) = contexts.withLock { ($0.toPeers, $0.files.authority) }
        return try NIOSSLClientHandler(context: context, serverHostname: nil) { chain, promise in
            authority.verify(chain, promise) { result in
                let refusal: String? =
                    switch result {
                    case .failure(let problem): problem.description
                    case .success(let names):
                        names.contains(peer) ? nil : "its certificate is that of \(names.first ?? "nobody"), and not of \(peer)"
                    }
                shown(refusal)
                return refusal == nil
            }
        }
    }

    /// Encrypts a connection that a peer has dialled. `certified` gets the names in the peer's certificate before any data is read.
    package func handler(
        forPeer certified: @escaping @Sendable ([String]) -> Void, refused: @escaping @Sendable (String) -> Void
    ) -> any ChannelHandler {
        let (context, authority) = contexts.withLock { ($0.fromPeers, $0.files.authority) }
        return NIOSSLServerHandler(context: context) { chain, promise in
            authority.verify(chain, promise) { result in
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
        let (context, authority): (NIOSSLContext, Authority) = contexts.withLock { ($0.fromClients, $0.files.authority) }
        guard settings.clientsNeedCertificates, authority.needsCustomVerification else { return NIOSSLServerHandler(context: context) }
        return NIOSSLServerHandler(context: context) { chain, promise in authority.verify(chain, promise) { (try? $0.get()) != nil } }
    }

    /// Encrypts a connection to the HTTP port. If the client presents a certificate from the authority, `certified` gets its names.
    package func handler(forBrowser certified: @escaping @Sendable ([String]) -> Void) -> any ChannelHandler {
        let (context, authority): (NIOSSLContext, Authority) = contexts.withLock { ($0.fromBrowsers, $0.files.authority) }
        return NIOSSLServerHandler(context: context) { chain, promise in
            authority.verify(chain, promise) { result in
                if case .success(let names) = result { certified(names) }
                return true
            }
        }
    }
}
