import DecreeClusterFile
import DecreeSharding
import Foundation
import Testing

@Suite struct SizesAndSecretsTests {
    private let start = "cluster: c\nnodes: { n: { datacenter: A, peer: h:1, client: h:2 } }\nshards: { s: { keys: '*' } }\n"

    private func file(_ settings: String) throws -> ParsedFile { try ParsedFile(text: start + settings + "\n") }

    private func parse(_ settings: String) throws -> ClusterDescription {
        try ClusterFile.parse(start + settings + "\n", file: "c.yaml")
    }

    private func secret(_ bytes: [UInt8]) throws -> String? {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("decree-secret-\(UUID().uuidString)")
        try Data(bytes).write(to: file)
        defer { unlink(file.path) }
        return try? Secret.readFile(file.path, writtenAs: file.path)
    }

    @Test func sizeParserAcceptsRedisAndKubernetesUnits() {
        func size(_ text: String) -> Int? { try? parse("limits: { cache-bytes: \(text) }").settings.cacheBytes }
        for text in ["1073741824", "1073741824b", "1048576KiB", "+1GiB", "1024Mi", "1024mb", "1GB", "1 GiB"] {
            #expect(size(text) == 1_073_741_824, "\(text)")
        }
        #expect(size("1.5Gi") == 1_610_612_736)
        #expect(size("512M") == 512_000_000)
        #expect(size("1Ti") == 1_099_511_627_776)
        for text in ["GB", "1.5.0GB", "20000000.5", "-1GB", "1e9", "1GBit", "2TB", "9223372036854775807kb"] {
            #expect(size(text) == nil, "\(text)")
        }
    }

    @Test func secretFileMustBeOneLineInAnySupportedEncoding() throws {
        for text in [" a b", " a b\n", " a b\r\n", "\u{FEFF} a b\r\n\r\n"] { #expect(try secret(Array(text.utf8)) == " a b") }
        #expect(try secret([0xFF, 0xFE, 97, 0, 13, 0, 10, 0]) == "a")
        for text in ["", "\n", "a\nb\n"] { #expect(try secret(Array(text.utf8)) == nil) }
    }

    @Test func durationParserAcceptsFractionsAndCombinedUnits() {
        for text in ["90s", "+90s", "1.5m", "1.5 min", "1m30s", "1 minute 30 seconds", ".025h", "90000ms", "90000000us", "89999.1ms"] {
            #expect(Quantity.time(text, in: .milliseconds) == 90_000, "\(text)")
        }
        for text in [
            "", ".", "s", "90", "-1s", "1m30", "1M", "1,5s", "1e3s", "nanms", "infs", "1ns", "½s", "1 2s",
            String(repeating: "9", count: 38) + "d",
        ] {
            #expect(Quantity.time(text, in: .milliseconds) == nil, "\(text)")
        }
        #expect(Quantity.time("90", in: .milliseconds, defaultUnit: .seconds) == 90_000)
    }

    @Test func mapStoresSizesAndTimesInBackwardCompatibleForm() throws {
        let new = try file("request-timeout: 1.5s\nstaleness: 2m\nlimits: { cache-bytes: 1.5Gi, key-bytes: 1Ki }")
        #expect(new.rows.values["settings/request-timeout"] == "1500ms")
        #expect(new.rows.values["settings/staleness"] == "2m")
        #expect(new.rows.values["settings/limits"] == "{ cache-bytes: 1610612736, key-bytes: 1Ki }")
        #expect(try new.rows.cluster(source: "the map") == new.cluster)
    }

    @Test(arguments: [
        "users: |\n  user a on >sesame <sesame2 (+get ~é)", "users: \"user a on\\t\\x3Esesame\\nuser b off\\n\"",
        "users: >\n  user a on\n  >sesame", "users: |\n  # user a on >sesame", "users-file: u\n#user a on >sesame",
    ])
    func redactedFileKeepsUsersButHidesPlaintextPasswords(users: String) throws {
        let own = try file(users)
        let shown = try ParsedFile(text: own.redactedText(with: own.rows))
        #expect(own.hasSecrets)
        #expect(!shown.text.contains("sesame"))
        #expect(shown.hasSameAccessSettings(of: own))
        #expect(shown.rows == own.rows)
    }

    @Test func redactionLeavesFileWithoutSecretsUnchanged() throws {
        let own = try file("# a comment\nusers: |\n  user a on password-env=A")
        #expect(!own.hasSecrets)
        #expect(own.redactedText(with: own.rows) == own.text)
    }

    @Test func differentPasswordsCountAsDifferentAccessSettings() throws {
        #expect(try !file("users: |\n  user a on >x").hasSameAccessSettings(of: file("users: |\n  user a on >y")))
    }
}
