import DecreeProcesses
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(2)), arguments: ["path", "abstract name"]) func nodeNotifiesServiceManagerOfItsState(kind: String)
        async throws
    {
        try await withCluster { cluster in
            let name = kind == "path" ? cluster.directory + "/notify" : "@decree-\(UUID().uuidString)"
            let (node, manager) = (cluster.nodes[0], try NotifySocket(name: name))
            let command = ["env", "NOTIFY_SOCKET=\(name)"] + cluster.command(node)
            let process = try cluster.start(node, with: command)

            let start = manager.lines(through: "READY=1")
            cluster.expect(start.first == "STATUS=opens its files in \(cluster.data(of: node))", "it begins with \(start)")
            cluster.expect(cluster.status(node) != nil, "it is not ready when it says so: \(start)")
            for other in cluster.nodes.dropFirst() { try cluster.start(other) }
            // The cluster file prefers this node for one of the two shards.
            let roles = manager.lines(through: "STATUS=shards led: 1 of 2")
            cluster.expect(roles.contains("STATUS=shards led: 1 of 2"), "it does not say what it leads: \(roles)")

            process.signal(SIGTERM)
            let end = manager.lines(through: "STOPPING=1")
            cluster.expect(end.contains("STOPPING=1"), "it does not say that it stops: \(end)")
            let ending = process.wait(seconds: 30)
            cluster.expect(ending == .exited(0), "it ended with \(String(describing: ending))")
        }
    }

    @Test(.timeLimit(.minutes(2))) func nodeServesWhenNotifySocketIsMissing() async throws {
        try await withCluster { cluster in
            let node = cluster.nodes[0]
            let command = ["env", "NOTIFY_SOCKET=\(cluster.directory)/nobody"] + cluster.command(node)
            try cluster.start(node, with: command)
            cluster.expect(Deadline(30).wait { cluster.status(node) != nil }, "it does not serve")
            cluster.expect(Deadline(30).wait { cluster.logText(of: node).contains("NOTIFY_SOCKET") }, "it does not say that nobody listens")
        }
    }
}
