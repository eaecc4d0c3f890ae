import ClusterFile
import Foundation
import Sharding
import Testing

@Suite struct SizesAndSecretsTests {
    private func parse(_ settings: String) throws -> ClusterDescription {
        let start = "cluster: c\nnodes: { n: { datacenter: A, peer: h:1, client: h:2 } }\nshards: { s: { keys: '*' } }\n"
        return try ClusterFile.parse(start + settings + "\n", file: "c.yaml")
    }

    private func secret(_ bytes: [UInt8]) throws -> String? {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("decree-secret-\(UUID().uuidString)")
        try Data(bytes).write(to: file)
        defer { unlink(file.path) }
        return try? Secret.inFile(file.path)
    }

    @Test func sizesHaveTheUnitsOfRedisAndKubernetes() {
        func size(_ text: String) -> Int? { try? parse("limits: { cache-bytes: \(text) }").settings.cacheBytes }
        for text in ["1073741824", "1073741824b", "1048576KiB", "+1GiB", "1024Mi", "1024mb", "1GB", "1 GiB"] {
            #expect(size(text) == 1_073_741_824, "\(text)")
        }
        #expect(size("512M") == 512_000_000)
        #expect(size("1Ti") == 1_099_511_627_776)
        for text in ["GB", "1.5GB", "-1GB", "1e9", "1GBit", "2TB", "9223372036854775807kb"] { #expect(size(text) == nil, "\(text)") }
    }

    @Test func parsingNeedsNoSecretButChecksTheRule() throws {
        _ = try parse("users: |\n  user a on password-env=NEVER_SET password-file=/never/there")
        for rule in ["password-env=", "password-env=${A}", "password-file=", "nopass (password-env=A)"] {
            #expect(throws: ConfigurationProblem.self) { try parse("users: |\n  user a on \(rule)") }
        }
    }

    @Test func aSecretFileHasOneLineAsAnyEditorSavesIt() throws {
        for text in [" a b", " a b\n", " a b\r\n", "\u{FEFF} a b\r\n\r\n"] { #expect(try secret(Array(text.utf8)) == " a b") }
        #expect(try secret([0xFF, 0xFE, 97, 0, 13, 0, 10, 0]) == "a")
        for text in ["", "\n", "a\nb\n"] { #expect(try secret(Array(text.utf8)) == nil) }
    }
}
