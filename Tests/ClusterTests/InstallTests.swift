import DecreeProcesses
import Foundation
import Testing

extension ClusterTests {
    @Test(
        .timeLimit(.minutes(2)),
        .enabled(if: Program.path(of: "python3") != nil && Program.path(of: "strip") != nil, "needs python3 and strip"))
    func uninstallRemovesEveryInstalledFile() async throws {
        try await withCluster { cluster in
            let root = cluster.directory + "/root"
            let package = URL(fileURLWithPath: #filePath).pathComponents.dropLast(3)
            let script = NSString.path(withComponents: package + ["scripts", "install"])
            let install = try Program.run(["env", "PROGRAM=\(DecreeExecutable.path)", script, "/usr", root], seconds: 60)
            cluster.expect(install.ending == .exited(0), "not installed: \(install)")

            let unit = try String(contentsOfFile: root + "/usr/lib/systemd/system/decree@.service", encoding: .utf8)
            cluster.expect(unit.contains("ExecStart=/usr/bin/decree serve "), "the service runs another program: \(unit)")
            let manual = try String(contentsOfFile: root + "/usr/share/man/man1/decree-check.1", encoding: .utf8)
            cluster.expect(manual.contains("\\fB\\-\\-config\\fR"), "the manual lacks an option: \(manual)")
            for completion in ["bash-completion/completions/decree", "fish/vendor_completions.d/decree.fish", "zsh/site-functions/_decree"]
            {
                let text = try String(contentsOfFile: "\(root)/usr/share/\(completion)", encoding: .utf8)
                cluster.expect(text.contains("verify"), "\(completion) lacks a command")
            }

            let removal = try Program.run([script, "--remove", "/usr", root])
            cluster.expect(removal.ending == .exited(0), "not removed: \(removal)")
            let left = FileManager.default.enumerator(atPath: root)?.compactMap { $0 as? String } ?? []
            cluster.expect(left.allSatisfy { isDirectory("\(root)/\($0)") }, "these files are left: \(left)")
        }
    }

    private func isDirectory(_ path: String) -> Bool {
        var isDirectory: ObjCBool = false
        return FileManager.default.fileExists(atPath: path, isDirectory: &isDirectory) && isDirectory.boolValue
    }
}
