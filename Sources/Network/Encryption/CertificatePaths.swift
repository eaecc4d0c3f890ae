import Foundation

/// A node's files in its folder of certificates. The names of `decree certificates` come before those of a Kubernetes secret.
package struct CertificatePaths {
    /// The certificates that this cluster trusts.
    let authority: String
    /// The node's certificate, with those between it and the authority.
    let certificate: String
    package let key: String

    package init(folder: String, node: String) {
        func has(_ name: String) -> Bool { FileManager.default.fileExists(atPath: "\(folder)/\(name)") }
        let isSecret: Bool = !has("\(node).pem") && has("tls.crt")
        authority = folder + (!has("authority.pem") && (isSecret || has("ca.crt")) ? "/ca.crt" : "/authority.pem")
        certificate = folder + (isSecret ? "/tls.crt" : "/\(node).pem")
        key = folder + (isSecret ? "/tls.key" : "/\(node).key")
    }

    var all: [String] { [authority, certificate, key] }
}
