import Foundation

/// The paths of a node's certificate files. The file names of `decree certificates` take precedence over those of a Kubernetes secret.
package struct CertificatePaths {
    /// The certificates that this cluster trusts.
    let authority: String
    /// The node's certificate, with any intermediate certificates.
    let certificate: String
    package let key: String

    package init(folder: String, node: String) {
        func has(_ name: String) -> Bool { FileManager.default.fileExists(atPath: "\(folder)/\(name)") }
        let isSecret = !has("\(node).pem") && has("tls.crt")
        authority = folder + (!has("authority.pem") && (isSecret || has("ca.crt")) ? "/ca.crt" : "/authority.pem")
        certificate = folder + (isSecret ? "/tls.crt" : "/\(node).pem")
        key = folder + (isSecret ? "/tls.key" : "/\(node).key")
    }

    var all: [String] { [authority, certificate, key] }
}
