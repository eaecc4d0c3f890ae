import DecreeProcesses
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(3)), .enabled(if: Program.path(of: "openssl") != nil, "no openssl"))
    func intermediateCACertificatesWorkAloneAndWithSecondCA() async throws {
        try await withCluster(try Cluster(settings: "tls: { certificates: own, clients: certified }")) { cluster in
            let (own, next) = (cluster.directory + "/own", cluster.directory + "/next")
            try FileManager.default.createDirectory(atPath: own, withIntermediateDirectories: false)
            func make(_ name: String, key: [String], by issuer: String?, _ extensions: [String]) throws {
                let files = ["-nodes", "-keyout", "\(own)/\(name).key", "-out", "\(own)/\(name).pem", "-subj", "/CN=\(name)"]
                let signer = issuer.map { ["-CA", "\(own)/\($0).pem", "-CAkey", "\(own)/\($0).key"] } ?? []
                let words = ["openssl", "req", "-x509", "-config", "/dev/null", "-days", "90", "-newkey"] + key + files + signer
                let run = try Program.run(words + extensions.flatMap { ["-addext", $0] })
                cluster.expect(run.ending == .exited(0), "\(run)")
            }
            func curve(_ name: String) -> [String] { ["ec", "-pkeyopt", "ec_paramgen_curve:\(name)"] }
            let signing = ["basicConstraints=critical,CA:TRUE", "keyUsage=critical,keyCertSign"]
            try make("root", key: curve("P-256"), by: nil, signing)
            try make("authority", key: curve("P-384"), by: "root", signing)
            for (name, key) in [("dc1", ["ed25519"]), ("dc2", curve("P-521")), ("dc3", ["rsa:2048"]), ("ops", curve("P-256"))] {
                let uses = ["keyUsage=critical,digitalSignature", "extendedKeyUsage=critical,serverAuth,clientAuth"]
                try make(name, key: key, by: "authority", uses + ["subjectAltName=critical,DNS:\(name),IP:127.0.0.1"])
            }
            let status = ["status", "--check", "--endpoint", "\(cluster.nodes[0].client)"]
            let words = [DecreeExecutable.path] + status + ["--tls", own + "/authority.pem", "--certificate", own + "/ops.pem"]
            func expectServing() throws {
                try cluster.succeed("check", "--config", cluster.configuration)
                try cluster.startAll()
                if !Deadline(60).wait(until: { (try? Program.run(words))?.ending == .exited(0) }) {
                    cluster.fail("\(try Program.run(words))")
                }
                cluster.kill(cluster.nodes)
            }
            try expectServing()
            try cluster.succeed("certificates", "--config", cluster.configuration, "--out", next)
            let both = try [own, next].map { try String(contentsOfFile: $0 + "/authority.pem", encoding: .utf8) }
            try both.joined(separator: "\n").write(toFile: own + "/authority.pem", atomically: true, encoding: .utf8)
            try expectServing()
        }
    }
}
