import DecreeNode
import Testing

@Suite struct MemoryLimitTests {
    @Test(
        arguments: [
            ("", [:], 256),
            ("0::/\n", ["memory.max": "max\n"], 256),
            ("0::/\n", ["memory.max": "536870912\n"], 64),
            ("0::/\n", ["memory.max": "1000\n"], 16),
            ("0::/a/b\n", ["a/memory.max": "268435456\n", "a/b/memory.max": "536870912\n"], 32),
            ("0::/a\n", ["a/memory.max": "max\n", "a/memory.high": "268435456\n"], 32),
            ("5:cpu:/x\n4:memory:/x\n", ["memory/memory.limit_in_bytes": "1073741824\n"], 128),
            ("4:memory:/\n", ["memory/memory.limit_in_bytes": "9223372036854771712\n"], 256),
        ] as [(String, [String: String], Int)])
    func defaultCacheSizeFollowsLowestCgroupMemoryLimit(groups: String, files: [String: String], mebibytes: Int) {
        let limit = MemoryLimit { $0 == "/proc/self/cgroup" ? groups : files[String($0.dropFirst("/sys/fs/cgroup/".count))] }
        #expect(limit.defaultCacheBytes == mebibytes << 20)
    }
}
