package import Foundation

/// When a node's certificate expires, and when the first authority above it does. It stops working at the earlier date.
package struct CertificateExpiry: Hashable, Sendable {
    package let own: Date
    /// Nil if the certificate's issuer is not known.
    package let authority: Date?
}
