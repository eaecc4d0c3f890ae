import DecreeEncryption
import DecreeStatus
import Foundation
import Logging

/// Logs problems with the node's certificate, and warns when it is about to expire.
struct CertificateMonitor: Sendable {
    private let encryption: Encryption
    private let log: Logger

    init(_ encryption: Encryption, log: Logger) {
        self.encryption = encryption
        self.log = log
    }

    /// Runs until the task is cancelled. A message is logged again only when its text or the certificate changes.
    func run() async {
        var checked: CertificateExpiry? = nil
        var logged: [String] = []
        repeat {
            let findings = StatusDocument.Certificate(encryption.expiry).findings(of: "this node")
            if checked != encryption.expiry {
                checked = encryption.expiry
                logged = []
                if let refusal = await encryption.refusal() { log.error("nodes with this authority.pem refuse this node: \(refusal)") }
            }
            for finding in findings where !logged.contains(finding.text) {
                log.log(level: finding.weight == .failure ? .error : .warning, "\(finding.text) \(finding.advice)")
            }
            logged = findings.map(\.text)
        } while (try? await Task.sleep(for: .seconds(1))) != nil
    }
}
