import DecreeProcesses
import Foundation
import Testing

extension ClusterTests.Damaged {
    @Test(.timeLimit(.minutes(5))) func everyKindOfBackupCanBeSalvaged() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: CheckedCluster.shard)) { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "first", "kept", "second", "FRAGILE")
            cluster.insist("ACL", "SETUSER", "reader", "on", ">secret")
            try cluster.startFollower().killAndWait()
            try cluster.script(
                """
                for out in plain one.sqlite; do decree backup --endpoint \(cluster.nodes[0].client) --out $out; done
                for file in plain/shard1.sqlite one.sqlite followed/*/shard1.sqlite; do
                    sed -i s/FRAGILE/FRAGILF/ $file
                    dd if=/dev/zero of=$file bs=512 count=1 conv=notrunc
                done
                tar -C plain -cf whole.tar .
                tar -C plain -c users.json shard1.sqlite backup.json -b 1 | head -c -4000 > cut.tar
                """, says: "")
            for source in ["plain", "one.sqlite", "followed", "- < whole.tar", "- < cut.tar"] {
                try cluster.script(
                    "rm -rf new; decree restore --salvage --config cluster.yaml --data new --from \(source)",
                    endsWith: 65, says: "shard1: the key 'second' IS LOST\nshard1: kept 1 key, lost 1\n")
                try cluster.script("decree sql new 'SELECT key, value FROM strings'", says: "first|kept")
                try cluster.script("cat new/cluster.map/users.json", says: "reader")
            }
        }
    }
}
