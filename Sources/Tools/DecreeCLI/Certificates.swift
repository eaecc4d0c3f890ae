import ArgumentParser
import DecreeOperator

struct Certificates: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Make the certificates with which a cluster encrypts its connections.",
        discussion: """
            The folder gets a certificate authority (CA), and a certificate and key for each node. Run it again to renew them: nodes read changed files \
            by themselves.
            """)

    @Option(help: "The cluster file.")
    var config: String

    @Option(help: ArgumentHelp("The folder for the files.", valueName: "directory"))
    var out = "certificates"

    @Option(help: ArgumentHelp("How long the certificates are valid.", valueName: "days"))
    var days = 825

    @Option(help: ArgumentHelp("Make a client certificate with this name, and none for the nodes.", valueName: "name"))
    var client: String?

    func validate() throws {
        guard 1...3650 ~= days else { throw ValidationError("--days goes from 1 to 3650") }
        guard client.map({ !$0.isEmpty && !$0.contains("/") && !$0.hasPrefix(".") }) ?? true else {
            throw ValidationError("--client takes a valid file name")
        }
    }

    func run() throws { try CertificateFolder(out, days: days).issueCertificates(configurationPath: config, client: client) }
}
