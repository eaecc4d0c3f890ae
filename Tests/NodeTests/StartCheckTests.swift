import DecreeClusterFile
import DecreeNode
import Foundation
import Testing

@Suite struct StartCheckTests {
    /// The findings that are not simply `ok`, and the exit code.
    private func check(_ text: String, node: String? = nil, data: String? = nil) throws -> (findings: [String], code: Int32) {
        let path = FileManager.default.temporaryDirectory.appendingPathComponent("decree-check-\(UUID().uuidString).yaml").path
        try text.write(toFile: path, atomically: true, encoding: .utf8)
        defer { unlink(path) }
        let check = StartCheck(configurationPath: path, nodeName: node, directory: data)
        let findings = check.findings.filter { $0.severity != .intact }.map { $0.description.replacing(path, with: "FILE") }
        return (findings, check.exitCode)
    }

    private func cluster(_ datacenters: [String], _ keys: [String]) -> String {
        let nodes = datacenters.enumerated().map { place, datacenter in
            "  n\(place): { datacenter: \(datacenter), peer: 127.0.0.1:\(7101 + place), client: 127.0.0.1:\(7001 + place) }\n"
        }
        let shards = keys.enumerated().map { place, keys in "  s\(place): { keys: '\(keys)' }\n" }
        return "cluster: c\nnodes:\n\(nodes.joined())shards:\n\(shards.joined())"
    }

    @Test func packagedClusterFilePassesCheck() throws {
        let package = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()
        let path = package.appendingPathComponent("packaging/cluster.yaml").path
        let findings = StartCheck(configurationPath: path, nodeName: nil, directory: nil).findings
        #expect(findings.count == 6 && findings.allSatisfy { $0.severity == .intact }, "\(findings)")
    }

    @Test func keyRangesWithoutAShardAreReported() throws {
        let (findings, code) = try check(cluster(["A", "B", "C"], ["b*", "c*", "x..z"]))
        #expect(findings == ["note     no shard has the keys before 'b', from 'd' to before 'x', from 'z' on: they are refused"])
        #expect(code == 0)
        #expect(try check(cluster(["A", "B", "C"], ["..n", "n.."])).findings == [])
        #expect(try check(cluster(["A", "B", "C"], ["*"])).findings == [])
    }

    @Test func datacenterWithMajorityOfNodesIsReported() throws {
        #expect(try check(cluster(["A", "B", "B"], ["*"])).findings == ["note     without B no shard works: it has 2 of 3 nodes"])
        #expect(try check(cluster(["A", "A", "A"], ["*"])).findings == [], "one datacenter is a choice")
    }

    @Test func clusterFileErrorIsOneFinding() throws {
        let (findings, code) = try check(cluster(["A"], ["a"]))
        #expect(findings.count == 1 && findings[0].hasPrefix("PROBLEM  FILE:5: shards.s0.keys: 'a' is no range of keys"), "\(findings)")
        #expect(code == 78)
        #expect(try check(cluster(["A"], ["*"]), node: "x") == (["PROBLEM  FILE has no node 'x': the nodes are n0"], 78))
    }

    /// The findings about access that are not simply `ok`, for a cluster file with `setting` and these files beside it.
    private func accessFindings(_ setting: String, _ files: [String: String] = [:]) async throws -> [String] {
        let folder = NSTemporaryDirectory() + "decree-check-\(UUID().uuidString)/"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        for (name, text) in files.merging(["c": cluster(["A"], ["*"]) + setting], uniquingKeysWith: +) {
            try Data(text.utf8).write(to: URL(filePath: folder + name))
        }
        var check = StartCheck(configurationPath: folder + "c", nodeName: nil, directory: nil)
        await check.addAccessFindings(configurationPath: folder + "c", nodeName: nil)
        return check.findings.filter { $0.severity != .intact }.map { $0.description.replacing(folder, with: "") }
    }

    @Test(arguments: ["", "# later\n", "user a off >secret\n"]) func usersFileWithoutUsableLoginIsReported(users: String) async throws {
        #expect(try await accessFindings("users-file: u", ["u": users]).map { $0.prefix(30) } == ["note     u: no user can log in"])
    }

    @Test(arguments: [
        ("user a on password-file=p", "secret \r\n", "note     the password in p ends with a blank"),
        ("user a on password-file=p", "sec\u{200B}ret", "note     the password in p has a zero-width space (U+200B) in column 4"),
        ("user a on >secret\u{A0}~*", "", "note     u:1: has a no-break space (U+00A0) in column 18"),
        (
            "user\u{A0}a on >secret", "",
            "PROBLEM  u:1: a user's line begins with: user NAME; line 1 has a no-break space (U+00A0) in column 5"
        ),
    ])
    func invisibleCharactersInUsersAndPasswordsAreReported(users: String, password: String, start: String) async throws {
        let findings = try await accessFindings("users-file: u", ["u": users, "p": password])
        #expect(findings.contains { $0.hasPrefix(start) }, "\(findings)")
        #expect(!findings.joined().contains("secret"))
    }

    @Test(arguments: ["true", "false", "on", "none"]) func booleanWordIsRefusedAsPathUnlessFileExists(word: String) async throws {
        for (field, subject) in [("tls", "folder of the certificates"), ("users-file", "file of the users")] {
            let expected = "PROBLEM  c: \(field): '\(word)' is no path: name the \(subject), or leave the field out"
            #expect(try await accessFindings("\(field): \(word)") == [expected])
        }
        #expect(try await accessFindings("users-file: \(word)", [word: "user a on nopass"]) == [])
    }

    @Test func missingParentOfDataDirectoryIsReported() throws {
        let (findings, code) = try check(cluster(["A"], ["*"]), node: "n0", data: "/nowhere/n0")
        #expect(findings.contains("PROBLEM  /nowhere is missing: make it first, since a node makes only its own directory"), "\(findings)")
        #expect(code == 74)
    }

    /// A cluster file whose second node has these fields.
    private func cluster(secondNode fields: String, _ settings: String = "") -> String {
        cluster(["A", "A", "A"], ["*"]).replacing("peer: 127.0.0.1:7102, client: 127.0.0.1:7002", with: fields) + settings
    }

    @Test(arguments: [
        ("peer: 127.0.0.1:7102, client: 192.0.2.1:7002", "192.0.2.1:7002"),
        ("peer: 192.0.2.1:7102, client: 127.0.0.1:7002", "192.0.2.1:7102"),
        ("peer: 127.0.0.1:7102, client: 0.0.0.0:7002", "0.0.0.0:7002"),
        ("peer: 127.0.0.1:7102, client: 127.0.0.1:7002, listen: '::'", "[::]:7002"),
        ("peer: 127.0.0.1:7102, client: 192.0.2.1:7002, listen: 127.0.0.1", "192.0.2.1:7002"),
    ])
    func nonLoopbackAddressWithoutUsersFailsCheck(fields: String, address: String) throws {
        for node in [nil, "n0"] {
            let (findings, code) = try check(cluster(secondNode: fields), node: node)
            #expect(findings.joined().hasPrefix("PROBLEM  the cluster file has no users, so everybody who reaches \(address) could"))
            #expect(code == 78)
        }
        for settings in ["users: |\n  user default on nopass ~* &* +@all", "users-file: u", "tls: { certificates: c, clients: certified }"]
        {
            #expect(try check(cluster(secondNode: fields, settings)).code == 0)
        }
    }

    @Test(arguments: ["peer: localhost:7102, client: '[::1]:7002'", "peer: 127.0.0.2:7102, client: 127.0.0.2:7002, http: 0.0.0.0:7202"])
    func loopbackNeedsNoUsers(fields: String) throws { #expect(try check(cluster(secondNode: fields)) == ([], 0)) }

    @Test(arguments: [("", true), ("tls: { certificates: c, plain: accept }", true), ("tls: c", false)])
    func unauthenticatedPeerPortIsReported(tls: String, isNamed: Bool) throws {
        let text = cluster(secondNode: "peer: 192.0.2.1:7102, client: 127.0.0.1:7002", "users-file: u\n" + tls)
        let warning = "note     peers are not authenticated, so everybody who reaches 192.0.2.1:7102 can read and write"
        #expect(try check(text).findings.contains { $0.hasPrefix(warning) } == isNamed)
    }

    @Test(arguments: ["${NAME}", "$NAME", "$(NAME)", "\"${NAME}\"", "${NAME:-x}", "app-${NAME}", "{{NAME}}", ""])
    func aPlaceholderIsRefusedAsAPassword(password: String) async throws {
        let findings = try await accessFindings("users-file: u", ["u": "user a on >good\nuser b on >\(password) +@all"])
        #expect(findings.map { $0.prefix(54) } == ["PROBLEM  u:2: a password is empty or names a variable,"])
    }

    @Test func aPasswordMayHaveADollarSign() async throws {
        #expect(try await accessFindings("users-file: u", ["u": "user a on >$ecret >pa$$WORD >$2y$10$abc"]) == [])
    }
}
