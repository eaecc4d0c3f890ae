import ArgumentParser
import DecreeClient
import DecreeStatus

struct Status: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show each shard's leader and replicas, their lag, and the links between the nodes.")

    @OptionGroup var connection: Connection

    @Flag(help: "Print everything that the nodes report, as one JSON document.")
    var json = false

    @Option(help: "Ask the nodes of this cluster file, instead of an endpoint.", completion: .file())
    var config: String?

    @Flag(help: "List every shard, even in a cluster with many.")
    var all: Bool = false

    @Flag(help: "Exit with 2 if commands are not served, and with 1 if the cluster serves and needs an operator.")
    var check: Bool = false

    func validate() throws {
        guard config == nil || connection.endpoint == nil else { throw ValidationError("--config does not go with --endpoint") }
    }

    func run() throws {
        let status: ClusterStatus =
            if let config { try .gather(configurationPath: config, connection.login.access(endpoint: "")) } else {
                try .gather(from: connection.access, allowsOldReleases: true)
            }
        StandardOutput.write(lines: json ? JSONText.of(status) + "\n" : addingLoginOptions(status.table(listsAll: all)))
        guard check, let worst = ClusterDiagnosis(status).findings(downSince: nil).first?.weight, worst != .passing else { return }
        throw ExitCode(worst == .failure ? 2 : 1)
    }

    /// Adds this command's login options to the commands that `text` suggests, since they need the same login.
    private func addingLoginOptions(_ text: String) -> String {
        text.replacing(/decree (?:recover|replace|trust)(?= --)/) { "\($0.0)\(connection.login.shellArguments)" }
    }
}
