import DecreeBench
import Testing

@Suite("Limits in both versions of cgroups")
struct ControlGroupTests {
    private let firstVersion = "5:cpuset:/other\n4:memory:/job\n3:cpu,cpuacct:/job\n0::/job\n"
    private let secondVersion = "0::/job\n"

    @Test func cpuLimitUsesFilesOfEachCgroupVersion() {
        #expect(files(.cpu(share: 0.1), firstVersion) == "/sys/fs/cgroup/cpu/job: cpu.cfs_period_us=20000, cpu.cfs_quota_us=2000")
        #expect(files(.cpu(share: 0.1), secondVersion) == "/sys/fs/cgroup: cpu.max=2000 20000")
    }

    @Test func memoryLimitUsesFilesOfEachCgroupVersion() {
        #expect(files(.memory(bytes: 4096), firstVersion) == "/sys/fs/cgroup/memory/job: memory.limit_in_bytes=4096")
        #expect(files(.memory(bytes: 4096), secondVersion) == "/sys/fs/cgroup: memory.max=4096")
    }

    private func files(_ limit: ControlGroup.Limit, _ membership: String) -> String {
        let (parent, files) = limit.layout(membership: membership)
        return "\(parent): " + files.map { "\($0.key)=\($0.value)" }.joined(separator: ", ")
    }
}
