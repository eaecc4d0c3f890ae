import Encryption
import Foundation
import Logging

/// Logs what is wrong with a node's certificate, and its remaining days once they are few.
struct CertificateWatch: Sendable {
    private let encryption: Encryption
    private let log: Logger

    init(_ encryption: Encryption, log: Logger) {
        self.encryption = encryption
        self.log = log
    }

    /// Until the task is cancelled. A line comes again when its text or the certificate changes.
    func run() async {
        var checked: CertificateExpiry? = nil
        var logged: [String] = []
        repeat {
            let findings: [ClusterFinding] = StatusDocument.Certificate(encryption.expiry).findings(of: "this node")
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

extension StatusDocument.Certificate {
    private static let warnedDays: Int64 = 30

    init(_ expiry: CertificateExpiry) {
        func seconds(until date: Date) -> Int64 { Int64(date.timeIntervalSinceNow.rounded(.down)) }
        self.init(expiresInSeconds: seconds(until: expiry.own), authorityExpiresInSeconds: expiry.authority.map(seconds))
    }

    func findings(of node: String) -> [ClusterFinding] {
        let all: [(seconds: Int64?, name: String, advice: String)] = [
            (expiresInSeconds, "\(node)'s certificate", "Make new ones with decree certificates, or with your own authority."),
            (authorityExpiresInSeconds, "the certificate of \(node)'s authority", "See \"A new authority\" in docs/security.md."),
        ]
        return all.compactMap { seconds, name, advice in
            guard let seconds, seconds < Self.warnedDays * 86_400 else { return nil }
            let text: String =
                seconds < 0 ? "has expired, so peers and clients refuse new connections" : "expires in \(seconds / 86_400) days"
            return ClusterFinding(weight: seconds < 0 ? .failure : .warning, text: "\(name) \(text).", advice: advice)
        }
    }
}
