import DecreeClient
import DecreeSharding
import Foundation
import NIOCore
import NIOPosix
import NIOSSL

/// Diagnoses why a source did not answer the first command of a connection.
struct HandshakeFailure {
    let address: Address
    let access: NodeAccess

    /// Returns a more helpful error if it can. `cause` is the TLS library's error, which names TLS alerts only in its text.
    func explain(_ error: QueryError, _ cause: (any Error)?) -> QueryError {
        guard let authority = access.authorityPath else {
            return error.kind == .timeout ? error : QueryError("\(error). If it expects TLS, write rediss://")
        }
        let text = cause.map { "\($0)" } ?? ""
        if text.contains("ALERT_PROTOCOL_VERSION") { return QueryError("\(address) speaks neither TLS 1.2 nor TLS 1.3") }
        let chain = error.kind == .timeout ? [] : serverChain()
        guard let leaf = chain.first else {
            return QueryError("\(address) shows no certificate. If it does not use TLS, write redis://, without --source-tls")
        }
        if (cause as? NIOSSLExtraError) == .failedToValidateHostname {
            let names = leaf._subjectAlternativeNames().compactMap(Self.text).joined(separator: ", ")
            let advice = names.isEmpty ? "it has no alternative names, so use its common name" : "use one of its names (\(names))"
            return QueryError("the certificate of \(address) is not for \(address.host): \(advice) in --from")
        }
        if text.contains("CERTIFICATE_VERIFY_FAILED") {
            let roots = (try? NIOSSLCertificate.fromPEMFile(authority)) ?? []
            if let problem = Self.timeProblem(of: leaf) { return QueryError("the certificate of \(address) \(problem)") }
            if let problem = (chain + (roots.count == 1 ? roots : [])).compactMap(Self.timeProblem).first {
                return QueryError("the certificate of the authority of \(address) \(problem)")
            }
            return QueryError(
                "the certificate of \(address) is not one that an authority in \(authority) has issued to a server: name its authority with --source-tls"
            )
        }
        // Treat a reset connection as a possible refusal too, since the reset may discard the server's TLS alert.
        guard text.contains("_ALERT_") || cause == nil || cause is IOError || text.contains("uncleanShutdown") else { return error }
        guard let own = access.certificate else {
            return QueryError("\(address) requires a client certificate: name one with --source-certificate")
        }
        let problem = own.chain.compactMap(Self.timeProblem).first ?? "is not a client certificate from an authority that it trusts"
        return QueryError("\(address) refuses --source-certificate, which \(problem)")
    }

    private static func timeProblem(of certificate: NIOSSLCertificate) -> String? {
        let end = Date(timeIntervalSince1970: Double(certificate.notValidAfter))
        if end <= Date() { return "has expired, on \(end.formatted(.iso8601)): renew it" }
        return Double(certificate.notValidBefore) > Date().timeIntervalSince1970 ? "is not valid yet: is a clock wrong?" : nil
    }

    private static func text(of name: _SubjectAlternativeName) -> String? {
        if name.nameType == .dnsName { return String(decoding: name.contents, as: UTF8.self) }
        guard name.nameType == .ipAddress else { return nil }
        return (try? SocketAddress(packedIPAddress: ByteBuffer(bytes: name.contents), port: 0))?.ipAddress
    }

    /// Returns the server's certificate chain, from a second handshake that is then aborted. No password is sent.
    private func serverChain() -> [NIOSSLCertificate] {
        guard let context = (try? NodeClient.context(of: access))?.context else { return [] }
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let shown: EventLoopPromise<[NIOSSLCertificate]> = loop.makePromise()
        let name = address.hostName ?? access.serverName
        let bootstrap = ClientBootstrap(group: loop).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                let handler = try NIOSSLClientHandler(context: context, serverHostname: name) { chain, verdict in
                    shown.succeed(chain)
                    verdict.succeed(NIOSSLVerificationResult.failed)
                }
                try channel.pipeline.syncOperations.addHandler(handler)
            }
        }
        let connected = bootstrap.connect(host: address.host, port: address.port)
        defer { connected.whenSuccess { $0.close(promise: nil) } }
        loop.scheduleTask(in: .seconds(3)) { shown.succeed([]) }
        return (try? shown.futureResult.wait()) ?? []
    }
}
