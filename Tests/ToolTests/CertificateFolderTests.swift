import DecreeClusterFile
import DecreeEncryption
import DecreeOperator
import DecreeStorageFixtures
import Foundation
import Testing

@Suite struct CertificateFolderTests {
    @Test func expiredCAIssuesNoCertificates() throws {
        let folder = TemporaryDirectory()
        defer { withExtendedLifetime(folder) {} }
        let authority = try CertificateMaker(cluster: "shop", now: Date(timeIntervalSince1970: 86_400)).authority()
        let cluster = """
            cluster: shop
            nodes:
              dc1: { datacenter: A, peer: 127.0.0.1:7101, client: 127.0.0.1:7001 }
            shards:
              all: { keys: "*" }
            """
        for (name, text) in [("authority.pem", authority.certificate), ("authority.key", authority.key), ("cluster.yaml", cluster)] {
            try text.write(toFile: "\(folder.path)/\(name)", atomically: true, encoding: .utf8)
        }
        let failure = try #require(throws: ExitFailure.self) {
            try CertificateFolder(folder.path, days: 30).issueCertificates(configurationPath: folder.path + "/cluster.yaml", client: nil)
        }
        #expect(failure.code == 78)
        #expect(failure.description.contains("has expired"))
        #expect(!FileManager.default.fileExists(atPath: folder.path + "/dc1.pem"))
    }
}
