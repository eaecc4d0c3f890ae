import DecreeBackup
import DecreeClusterFile
import DecreeSharding
import Testing

@Suite struct SavedClusterFileTests {
    private let plain = """
        cluster: demo  # the password is hunter2
        reads: quorum
        nodes:
          dc0: removed
          dc1: { datacenter: A, peer: 127.0.0.1:7101, client: 127.0.0.1:7001 }
        shards:
          shard1: { keys: "a*", leader: dc1, reads: everywhere }

        """

    @Test(arguments: ["", "users-file: \"my \\\"users\\\": #1\"\n", "tls: certs\n", "tls: { certificates: /a b, plain: accept }\n"])
    func savedFileDescribesSameCluster(access: String) throws {
        let file = try ParsedFile(text: plain + access)
        let saved = SavedClusterFile.text(of: file)
        #expect(try ParsedFile(text: saved).cluster == file.cluster)
        #expect(!saved.contains("hunter2"))
    }

    @Test func savedFileHasNoPasswordsButStillRequiresUsers() throws {
        let hash = String(repeating: "5e", count: 32)
        let users = "users: |\n  user default off\n  user ann on >hunter2 #\(hash) ~* +@all\n"
        let saved = SavedClusterFile.text(of: try ParsedFile(text: plain + users))
        #expect(!saved.contains("hunter2") && !saved.contains(hash))
        #expect(try ParsedFile(text: saved).cluster.users == .file("users.acl"))
    }
}
