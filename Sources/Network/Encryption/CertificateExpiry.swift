package import Foundation

/// When a node's certificate expires, and the earliest expiry among its issuers. The certificate stops working at the earlier date.
package struct CertificateExpiry: Hashable, Sendable {
    package let nodeCertificate: Date
    /// The earliest expiry among the issuers; nil if the certificate's issuer is not known.
    package let authority: Date?
}
