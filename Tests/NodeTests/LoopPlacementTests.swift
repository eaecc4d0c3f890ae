import DecreeClusterFile
import DecreeNode
import DecreeSharding
import Testing

@Suite struct LoopPlacementTests {
    @Test(arguments: [(1, 1), (2, 1), (3, 1), (4, 2), (16, 8), (128, 16)])
    func defaultEventLoopCountIsHalfTheCores(cores: Int, loops: Int) {
        #expect(LoopPlacement.defaultCount(cores: cores) == loops)
    }

    @Test func leadersAreSpreadOverTheLoops() throws {
        let text = """
            cluster: demo
            nodes:
              n1: { datacenter: A, peer: 127.0.0.1:7101, client: 127.0.0.1:7001 }
              n2: { datacenter: B, peer: 127.0.0.1:7102, client: 127.0.0.1:7002 }
              n3: { datacenter: C, peer: 127.0.0.1:7103, client: 127.0.0.1:7003 }
            shards:
              a: { keys: "a*", leader: n1 }
              b: { keys: "b*", leader: n2 }
              c: { keys: "c*", leader: n1 }
              d: { keys: "d*", leader: n2 }
            """
        let cluster = try ClusterFile.parse(text, file: "cluster.yaml")
        #expect(LoopPlacement(count: 2, cluster, node: cluster.nodes[0].id).loopIndexes == [0, 0, 1, 1])
    }
}
