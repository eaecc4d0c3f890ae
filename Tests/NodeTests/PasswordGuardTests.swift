import ClusterFile
import Gateway
import Node
import Sharding
import Testing

@Suite("ACL LOAD does not open a cluster") struct PasswordGuardTests {
    private let closed: Users

    init() throws { closed = try Users(text: "user default on >secret +@all") }

    private func refuses(_ files: Users, over current: Users? = nil, _ consent: PasswordGuard.Consent, host: String = "0.0.0.0") throws
        -> Bool
    {
        let text = """
            cluster: c
            nodes:
              a: { datacenter: A, peer: 127.0.0.1:7101, client: 127.0.0.1:7001 }
              b: { datacenter: B, peer: 127.0.0.1:7102, client: 127.0.0.1:7002, listen: \(host) }
            shards:
              all: { keys: "*" }
            """
        return PasswordGuard(try ClusterFile.parse(text, file: "cluster.yaml"), consent).refusal(ofLoading: files, over: current ?? closed)
            != nil
    }

    @Test func theOnlyPasswordStaysWithoutConsent() throws {
        let open = try Users(text: "user default on nopass +@all")
        #expect(try [refuses(.everybody, .absent), refuses(.everybody, .byFiles), refuses(open, .absent)] == [true, true, true])
        #expect(try [refuses(.everybody, .given), refuses(open, .byFiles)] == [false, false])
    }

    @Test func aLoadThatOpensNothingIsAllowed() throws {
        #expect(try !refuses(closed, .absent))
        #expect(try !refuses(.everybody, over: .everybody, .absent))
        #expect(try !refuses(.everybody, .absent, host: "127.0.0.1"))
    }
}
