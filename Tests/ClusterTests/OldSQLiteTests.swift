import DecreeProcesses
import Foundation
import Testing

extension ClusterTests {
    /// `OLD_SQLITE` names a folder with a `libsqlite3.so.0` older than 3.38.
    @Test(.timeLimit(.minutes(1)), .enabled(if: ProcessInfo.processInfo.environment["OLD_SQLITE"] != nil, "no OLD_SQLITE"))
    func anOldSQLiteIsRefusedBeforeAnyFileIsMade() async throws {
        try await withCluster { cluster in
            let program = ["env", "LD_LIBRARY_PATH=\(ProcessInfo.processInfo.environment["OLD_SQLITE"] ?? "")", DecreeExecutable.path]
            let data = cluster.directory + "/new"
            let node = ["--config", cluster.configuration, "--node", cluster.nodes[0].name, "--data", data]
            for command in [["serve"] + node, ["check"] + node, ["verify", data]] {
                let (ending, output) = try Program.run(program + command)
                cluster.expect(ending == .exited(78) && output.contains("too old") && output.split(separator: "\n").count == 1, output)
            }
            cluster.expect(!FileManager.default.fileExists(atPath: data), "a directory was made")
            cluster.expect(try Program.run(program + ["serve", "--help"]).ending == .exited(0), "help is refused")
        }
    }
}
