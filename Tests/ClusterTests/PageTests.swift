import DecreeProcesses
import Foundation
import Testing

private let root = URL(fileURLWithPath: #filePath).appendingPathComponent("../../..").standardized.path

private func text(of page: String) throws -> String { try String(contentsOfFile: "\(root)/\(page)", encoding: .utf8) }

private let walks = ((try? FileManager.default.contentsOfDirectory(atPath: root + "/docs")) ?? []).sorted().map { "docs/" + $0 }
    .filter { (try? text(of: $0))?.contains("```console") == true }

private let canIsolate = (try? Program.run(["unshare", "-rnpf", "--mount-proc", "true"]))?.ending == .exited(0)

extension ClusterTests {
    @Suite(.enabled(if: canIsolate && Program.path(of: "redis-cli") != nil, "needs redis-cli and user namespaces"))
    struct Pages {
        private func run(_ path: String, retrySeconds: Int = 60) throws -> (ending: ChildProcess.ExitStatus, output: String) {
            try Program.run([root + "/scripts/run-page", path, DecreeExecutable.path, "\(retrySeconds)"], seconds: 500)
        }

        @Test func theREADMEPrintsItsDocumentedOutputWhenRun() throws {
            let (ending, output) = try run(root + "/README.md")
            #expect(ending == .exited(0), "\(output)")
        }

        @Test(.enabled(if: Program.path(of: "redis-check-rdb") != nil, "no Redis"), arguments: walks)
        func docsPageCommandsPrintTheOutputShown(page: String) throws {
            let (ending, output) = try run("\(root)/\(page)")
            #expect(ending == .exited(0), "\(output)")
        }

        @Test(arguments: [
            ("decree --version\ndecree …", true), ("decree --verison\n…", false), ("decree --version\ndecree 0.2.0", false),
            ("decree --version", false),
        ])
        func pageCheckFailsOnBrokenCommandOrWrongOutput(block: String, passes: Bool) throws {
            let path = NSTemporaryDirectory() + "/decree-page-\(UUID()).md"
            try "```console\n$ \(block)\n```\n".write(toFile: path, atomically: false, encoding: .utf8)
            defer { unlink(path) }
            #expect(try run(path, retrySeconds: 0).ending == .exited(passes ? 0 : 1))
        }
    }
}
