package import Foundation

/// When a node's certificate stops working: at its own end, or at that of an authority above it.
package struct CertificateExpiry: Hashable, Sendable {
    package let own: Date
    /// Nil if no authority of its issuer's name is known.
    package let authority: Date?
}
