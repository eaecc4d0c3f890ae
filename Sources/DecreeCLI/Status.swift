import ArgumentParser
import Node
import Operator

struct Status: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show the shards by datacenters: leaders, ballots, slots, lag, and how the peers reach each other.")

    @OptionGroup var connection: Connection

    @Flag(help: "Everything that the nodes say, as one JSON document.")
    var json = false

    func run() throws {
        let status = try ClusterStatus.gather(from: connection.access)
        StandardOutput.write(lines: json ? JSONText.of(status) + "\n" : status.table())
    }
}
