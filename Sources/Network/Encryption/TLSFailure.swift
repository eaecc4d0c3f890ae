/// Why a TLS connection failed, decoded from BoringSSL's name for the reason.
package enum TLSFailure: Equatable, Sendable {
    /// The other side sent this alert, such as `CERTIFICATE_UNKNOWN`.
    case alert(String)
    /// This side does not accept the other side's certificate.
    case untrustedCertificate
    /// The other side answered without TLS.
    case plainText
    case other(reason: String)

    /// The alert that a node sends when it refuses a peer's certificate.
    package static let certificateRefused: TLSFailure = .alert("CERTIFICATE_UNKNOWN")

    /// Extracts the reason from the error's description, the only place where NIOSSL exposes it. Returns nil if BoringSSL gave none.
    package init?(_ error: any Error) {
        guard let reason = "\(error)".firstMatch(of: /OPENSSL_internal:(?:\w+?_(ALERT)_)?(\w+)/) else { return nil }
        self =
            switch (reason.1, reason.2) {
            case (.some, let alert): .alert(String(alert))
            case (nil, "CERTIFICATE_VERIFY_FAILED"): .untrustedCertificate
            case (nil, "WRONG_VERSION_NUMBER"): .plainText
            case (nil, let name): .other(reason: String(name))
            }
    }

    package var isAlert: Bool { if case .alert = self { true } else { false } }
}
