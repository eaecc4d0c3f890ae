import DecreeClusterFile
import DecreeGateway
import DecreeNode
import Testing

@Suite("ACL LOAD does not open a node that needs a password") struct PasswordGuardTests {
    private let closed: Users

    init() throws { closed = try Users(text: "user default on >secret +@all") }

    private func refuses(_ files: Users, over current: Users? = nil, login: PasswordPolicy = .requiresPassword, host: String = "0.0.0.0")
        throws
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
        let cluster = try ClusterFile.parse(text, file: "cluster.yaml")
        return PasswordGuard(cluster, login: login).refusal(ofLoading: files, over: current ?? closed) != nil
    }

    @Test func aclLoadMayRemovePasswordOnlyIfLoginPolicyAllows() throws {
        let open = try Users(text: "user default on nopass +@all")
        #expect(try [refuses(.unrestricted), refuses(open)] == [true, true])
        #expect(try [refuses(.unrestricted, login: .decidedByClusterFile), refuses(open, login: .decidedByClusterFile)] == [true, false])
        #expect(try [refuses(.unrestricted, login: .allowsNoPassword), refuses(open, login: .allowsNoPassword)] == [false, false])
    }

    @Test func aclLoadIsAllowedIfItOpensNoNewRemoteAccess() throws {
        #expect(try !refuses(closed))
        #expect(try !refuses(.unrestricted, over: .unrestricted))
        #expect(try !refuses(.unrestricted, host: "127.0.0.1"))
        #expect(try !refuses(.unrestricted, login: .decidedByClusterFile, host: "127.0.0.1"))
    }
}
