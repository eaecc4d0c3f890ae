import ArgumentParser
import DecreeClient
import DecreeStatus

struct Status: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show the shards by datacenters: leaders, ballots, slots, lag, and how the peers reach each other.")

    @OptionGroup var connection: Connection

    @Flag(help: "Everything that the nodes say, as one JSON document.")
    var json = false

    @Option(help: "Ask the nodes of this cluster file, instead of an endpoint.", completion: .file())
    var config: String?

    @Flag(help: "List every shard, also of a cluster with many.")
    var all: Bool = false

    @Flag(help: "End with 2 if commands are not served, and with 1 if the cluster serves and needs an operator.")
    var check: Bool = false

    func validate() throws {
        guard config == nil || connection.endpoint == nil else { throw ValidationError("--config does not go with --endpoint") }
    }

    func run() throws {
        let status: ClusterStatus =
            if let config { try .gather(configurationPath: config, connection.login.access(endpoint: "")) } else {
                try .gather(from: connection.access)
            }
        StandardOutput.write(lines: json ? JSONText.of(status) + "\n" : status.table(listsAll: all))
        guard check, let worst = ClusterDiagnosis(status).findings(downSince: nil).first?.weight, worst != .passing else { return }
        throw ExitCode(worst == .failure ? 2 : 1)
    }
}
