import DecreeProcesses
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(2)), arguments: [SIGKILL, SIGTERM]) func verifyWritesNothingAndWorksOnReadOnlyDisk(signal: Int32) async throws
    {
        try await withCluster { cluster in
            let node = cluster.nodes[0]
            let data = cluster.data(of: node)
            try cluster.start(node)
            cluster.expect(Deadline(30).wait { cluster.status(node) != nil }, "it does not serve")
            cluster.process(node)?.signal(signal)
            cluster.expect(cluster.process(node)?.wait(seconds: 30) != nil, "it does not end")
            let before = try Data(contentsOf: URL(fileURLWithPath: data + "/LOCK"))
            let verify = try Program.run([DecreeExecutable.path, "verify", data])
            cluster.expect(verify.ending == .exited(0), "not sound: \(verify)")
            cluster.expect(try Data(contentsOf: URL(fileURLWithPath: data + "/LOCK")) == before, "LOCK has changed")

            let mount = "mount --bind '\(data)' '\(data)' && mount -o remount,bind,ro '\(data)'"
            guard (try? Program.run(["unshare", "-m", "sh", "-c", mount]))?.ending == .exited(0) else {
                return print("skipped in part: no disk can be made read-only here: that is not tried")
            }
            let check = "\(mount) && exec '\(DecreeExecutable.path)' verify '\(data)'"
            let reading = try Program.run(["unshare", "-m", "sh", "-c", check])
            cluster.expect(reading.ending == .exited(0), "not on a read-only disk: \(reading)")
        }
    }
}
