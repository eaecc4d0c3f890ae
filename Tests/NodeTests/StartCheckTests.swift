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

    @Test func theInstalledClusterFileIsSound() throws {
        let package = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()
        let path = package.appendingPathComponent("packaging/cluster.yaml").path
        let findings = StartCheck(configurationPath: path, nodeName: nil, directory: nil).findings
        #expect(findings.count == 6 && findings.allSatisfy { $0.severity == .intact }, "\(findings)")
    }

    @Test func keysWithoutAShardAreNamed() throws {
        let (findings, code) = try check(cluster(["A", "B", "C"], ["b*", "c*", "x..z"]))
        #expect(findings == ["note     no shard has the keys before 'b', from 'd' to before 'x', from 'z' on: they are refused"])
        #expect(code == 0)
        #expect(try check(cluster(["A", "B", "C"], ["..n", "n.."])).findings == [])
        #expect(try check(cluster(["A", "B", "C"], ["*"])).findings == [])
    }

    @Test func aDatacenterThatNoShardCanDoWithoutIsNamed() throws {
        #expect(try check(cluster(["A", "B", "B"], ["*"])).findings == ["note     without B no shard works: it has 2 of 3 nodes"])
        #expect(try check(cluster(["A", "A", "A"], ["*"])).findings == [], "one datacenter is a choice")
    }

    @Test func whatIsWrongWithTheFileIsOneLine() throws {
        let (findings, code) = try check(cluster(["A"], ["a"]))
        #expect(findings.count == 1 && findings[0].hasPrefix("PROBLEM  FILE:5: shards.s0.keys: 'a' is no range of keys"), "\(findings)")
        #expect(code == 78)
        #expect(try check(cluster(["A"], ["*"]), node: "x") == (["PROBLEM  FILE has no node 'x': the nodes are n0"], 78))
    }

    @Test func aNodeMakesOnlyItsOwnDirectory() throws {
        let (findings, code) = try check(cluster(["A"], ["*"]), node: "n0", data: "/nowhere/n0")
        #expect(findings.contains("PROBLEM  /nowhere is missing: make it first, since a node makes only its own directory"), "\(findings)")
        #expect(code == 74)
    }
}
