import DecreeProcesses
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(2))) func checkSaysWhetherANodeWouldStart() async throws {
        try await withCluster { cluster in
            let (node, other) = (cluster.nodes[0], cluster.nodes[1])
            let data = cluster.data(of: node)
            func expect(_ code: Int32, _ text: String, node: Cluster.Node, _ location: SourceLocation = #_sourceLocation) throws {
                let options = ["--config", cluster.configuration, "--node", node.name, "--data", data]
                let (ending, output) = try Program.run([DecreeExecutable.path, "check"] + options)
                cluster.expect(
                    ending == .exited(code) && output.contains(text), "not \(code) and '\(text)', but \(ending): \(output)", location)
            }
            try expect(0, "ok       \(data) is new", node: node)
            cluster.expect(!FileManager.default.fileExists(atPath: data), "it has made the directory")

            try cluster.start(node)
            cluster.expect(Deadline(30).wait { cluster.status(node) != nil }, "it does not serve")
            try expect(0, "note     \(data) is in use by process \(cluster.process(node)?.processID ?? 0)", node: node)
            cluster.expect(cluster.terminate(node) == .exited(0), "it does not stop")

            let before = try files(in: data)
            try expect(0, "ok       \(data)/shard1 belongs to dc1", node: node)
            try expect(78, "PROBLEM  \(data)/shard1 belongs to node dc1", node: other)
            cluster.expect(try files(in: data) == before, "it has changed the directory")

            let listener = try Listener(node.client)
            try expect(69, "PROBLEM  client port \(node.client) (TCP) can't be opened: Address already in use", node: node)
            listener.close()
        }
    }

    /// The contents of each file under a directory, by path. A `-shm` file's contents are left out, since every reader locks there.
    private func files(in directory: String) throws -> [String: Data] {
        let names = FileManager.default.enumerator(atPath: directory)?.compactMap { $0 as? String } ?? []
        return Dictionary(
            uniqueKeysWithValues: names.map {
                ($0, $0.hasSuffix("-shm") ? Data() : FileManager.default.contents(atPath: directory + "/" + $0) ?? Data())
            })
    }
}
