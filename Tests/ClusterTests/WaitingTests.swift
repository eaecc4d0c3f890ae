import DecreeProcesses
import DecreeRESP
import Testing

extension ClusterTests {
    private static let twoShards = "  low: { keys: ..m }\n  high: { keys: m.. }"

    @Test(.timeLimit(.minutes(3))) func runningScriptAppearsInDecreeWaitsAndScriptKillStopsIt() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: Self.twoShards, settings: "request-timeout: 60s\n")) { cluster in
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "z", "1")
            let address = cluster.nodes[0].client
            for (keys, place) in [(["1", "a"], "leader"), (["2", "a", "z"], "coordinator")] {
                let script = Worker("script") {
                    let reply = try? RESPClient.ask(address, ["EVAL", "redis.call('INCR', KEYS[1]) while true do end"] + keys, seconds: 50)
                    cluster.expect("\(reply as Any)".contains("killed"), "the script is answered \(reply as Any)")
                }
                let isListed = Deadline(20).wait {
                    cluster.insist("DECREE", "WAITS").items.contains {
                        Set($0.items.compactMap(\.text)).isSuperset(of: [place, "its own run", "a"])
                    }
                }
                cluster.expect(isListed, "DECREE WAITS does not show the script at the \(place)")
                cluster.insist("SCRIPT", "KILL")
                script.join()
            }
            cluster.expect(cluster.insist("GET", "a").text == "1", "a killed script has written")
        }
    }

    @Test(.timeLimit(.minutes(3))) func crossShardScanInScriptUsesFewPagesOfBoundedSize() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: Self.twoShards, settings: "request-timeout: 60s\n")) { cluster in
            try cluster.startAll()
            cluster.insist("EVAL", "for i = 1, 1500 do redis.call('MSET', 'a' .. i, 1, 'z' .. i, 1) end", "0")
            let clear = """
                local cursor, pages = '0', 0
                repeat
                    local page = redis.call('SCAN', cursor, 'MATCH', '*00')
                    for _, key in ipairs(page[2]) do redis.call('DEL', key) end
                    cursor, pages = page[1], pages + 1
                until cursor == '0'
                return pages < 30
                """
            cluster.expect(cluster.insist("EVAL", clear, "0") == .integer(1), "the scan takes many pages")
            cluster.insist("EVAL", "for i = 1, 4000 do redis.call('SET', 'b' .. i, 1) end", "1", "b")
            let longest = """
                local cursor, longest = '0', 0
                repeat
                    local page = redis.call('SCAN', cursor)
                    cursor, longest = page[1], math.max(longest, #page[2])
                until cursor == '0'
                return longest
                """
            cluster.expect(cluster.insist("EVAL", longest, "0") == .integer(512), "a page that goes on into the next shard is too long")
            cluster.expect(cluster.insist("DBSIZE") == .integer(6970), "the script has deleted other keys than it found")
        }
    }
}
