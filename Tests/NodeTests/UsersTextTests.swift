import DecreeClusterFile
import DecreeNode
import Foundation
import Testing

/// What `decree check` says about the users in a cluster file.
@Suite struct UsersTextTests {
    /// All findings, or nil if the check passes. The users' first line is the file's seventh.
    private func problem(ofUsers lines: String) async throws -> String? {
        let path = FileManager.default.temporaryDirectory.appendingPathComponent("decree-users-\(UUID().uuidString).yaml").path
        let node = "n: { datacenter: A, peer: 127.0.0.1:7101, client: 127.0.0.1:7001 }"
        let text = "cluster: c\nnodes:\n  \(node)\nshards:\n  s: { keys: '*' }\nusers: |\n  \(lines)\n"
        try text.write(toFile: path, atomically: true, encoding: .utf8)
        defer { unlink(path) }
        var check = StartCheck(configurationPath: path, nodeName: nil, directory: nil)
        await check.addAccessFindings(configurationPath: path, nodeName: nil)
        return check.exitCode == 0 ? nil : check.findings.map { $0.description.replacing(path, with: "FILE") }.joined(separator: "\n")
    }

    @Test func wrongRuleIsReportedWithItsLine() async throws {
        let problem = try #require(try await problem(ofUsers: "user a off\n  user b +none"))
        #expect(problem.contains("FILE:8: user b: '+none': there is no such command or category"))
    }

    @Test func passwordSourceIsCheckedWithoutReadingIt() async throws {
        #expect(try await problem(ofUsers: "user a on password-env=NEVER_SET password-file=/never/there") == nil)
        for rule in ["password-env=", "password-env=${A}", "password-file=", "nopass (password-env=A)"] {
            #expect(try await problem(ofUsers: "user a on \(rule)")?.contains("FILE:7: ") == true, "\(rule)")
        }
    }

    @Test(arguments: [
        "a on sesame", "a on #sesame", "a on > sesame", "a on >open -sesame", "a on '>sesame'", "a on password=sesame",
        "a on password-env=sesame!", "a on (+get >sesame", "a on +get>sesame", ">sesame on", "a>sesame bad",
        "a off\nreads: lease\n  user b on >sesame", "a off\nuser b on >sesame ~b: c",
    ])
    func errorDoesNotShowAMistypedPassword(line: String) async throws {
        let problem = try #require(try await problem(ofUsers: "user \(line)"))
        #expect(!problem.contains("sesame"))
    }

    @Test func errorNamesInvisibleCharacterAndItsPosition() async throws {
        #expect(try await problem(ofUsers: "user\u{2003}a off")?.contains("line 7 has an invisible character (U+2003) in column 7") == true)
    }
}
