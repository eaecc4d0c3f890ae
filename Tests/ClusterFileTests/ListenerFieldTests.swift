import DecreeClusterFile
import DecreeSharding
import Foundation
import Testing

@Suite struct ListenerFieldTests {
    private func text(_ fields: String) -> String {
        "cluster: c\ncluster-mode: emulated\nnodes:\n  a: { datacenter: D, peer: h:1, client: h:2, \(fields) }\nshards:\n  s: { keys: \"*\" }\n"
    }

    @Test func mapCarriesSentinelSocketAndClusterModeFields() throws {
        let cluster = try ClusterRows(text: text("sentinel: h:3, socket: /run/a.sock, socket-mode: 0660")).cluster(source: "map")
        #expect(cluster.nodes[0].sentinel == Address(host: "h", port: 3))
        #expect(cluster.nodes[0].socket == UnixSocket(path: "/run/a.sock", mode: 0o660))
        #expect(cluster.settings.clusterMode == .emulated)
    }

    @Test(arguments: [
        ("sentinel: h:2", "its own port"), ("socket: a.sock", "absolute"), ("socket: /run/", "absolute"), ("socket-mode: 660", "no socket"),
        ("socket: /a, socket-mode: 680", "octal"), ("socket: /\(String(repeating: "a", count: 107))", "at most 107"),
    ])
    func invalidListenerFieldIsRefused(fields: String, cause: String) {
        let problem = #expect(throws: ConfigurationProblem.self) { try ClusterFile.parse(text(fields), file: "f") }
        #expect(problem?.text.contains(cause) == true)
    }
}
