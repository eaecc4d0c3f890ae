import Foundation

/// The memory that a container or a service manager allows this process.
package struct MemoryLimit {
    let byteCount: Int?

    static var ofProcess: MemoryLimit {
        MemoryLimit { (try? FileHandle(forReadingAtPath: $0)?.readToEnd()).map { String(decoding: $0, as: UTF8.self) } }
    }

    /// Finds the lowest limit of the process's control group and its ancestors, in both versions of cgroups.
    package init(read: (_ path: String) -> String?) {
        var limits: [Int] = []
        for line in (read("/proc/self/cgroup") ?? "").split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3, fields[1].isEmpty || fields[1] == "memory" else { continue }
            let root = fields[1].isEmpty ? "/sys/fs/cgroup" : "/sys/fs/cgroup/memory"
            // Above `memory.high` (systemd's `MemoryHigh`), the kernel throttles the process to a standstill.
            let names = fields[1].isEmpty ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes"]
            let folders = fields[2].split(separator: "/").map(String.init)
            for depth in 0...folders.count {
                let folder = ([root] + folders.prefix(depth)).joined(separator: "/")
                limits += names.compactMap { read("\(folder)/\($0)").flatMap { Int($0.prefix(while: \.isNumber)) } }
            }
        }
        byteCount = limits.min()
    }

    var usableBytes: Int { min(byteCount ?? .max, Int(clamping: ProcessInfo.processInfo.physicalMemory)) }

    /// The default cache size: an eighth of the limit, from 16 to 256 MiB. Writes need up to a third, and the page cache counts too.
    package var defaultCacheBytes: Int { min(max((byteCount ?? .max) / 8, 16 << 20), 256 << 20) }
}
