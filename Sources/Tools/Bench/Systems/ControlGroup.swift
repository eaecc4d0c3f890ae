import Foundation

/// A cgroup that limits the memory or the CPU time of one server.
package final class ControlGroup {
    package enum Limit {
        /// A memory limit, which includes the page cache for the server's files.
        case memory(bytes: Int)
        /// A fraction of one core, from 0 to 1.
        case cpu(share: Double)

        /// The CPU time that a server gets per period. A larger slice would make it pause so long that its peers elect a new leader.
        private static let cpuSliceMicroseconds = 2000

        fileprivate var controller: Substring { if case .memory = self { "memory" } else { "cpu" } }

        /// Returns the cgroup's parent folder, and its control files with their values. `membership` is the text of `/proc/self/cgroup`.
        package func layout(membership: String) -> (parent: String, files: KeyValuePairs<String, String>) {
            let own = membership.split(separator: "\n").map { $0.split(separator: ":", maxSplits: 2) }
                .first { $0.count == 3 && $0[1].split(separator: ",").contains(controller) }
            // In cgroup v2, only the root may have both processes and limited children.
            let parent = "/sys/fs/cgroup" + (own.map { "/\(controller)\($0[2])" } ?? "")
            switch self {
            case .memory(let bytes): return (parent, own == nil ? ["memory.max": "\(bytes)"] : ["memory.limit_in_bytes": "\(bytes)"])
            case .cpu(let share):
                let (slice, period) = (Self.cpuSliceMicroseconds, Int((Double(Self.cpuSliceMicroseconds) / share).rounded()))
                if own == nil { return (parent, ["cpu.max": "\(slice) \(period)"]) }
                return (parent, ["cpu.cfs_period_us": "\(period)", "cpu.cfs_quota_us": "\(slice)"])
            }
        }
    }

    private let path: String

    package init(_ limit: Limit) throws(BenchFailure) {
        let (parent, files) = limit.layout(membership: text(ofFile: "/proc/self/cgroup"))
        path = "\(parent)/decree-bench-\(UUID().uuidString)"
        let problem = "can't limit \(limit.controller) with the cgroup \(path)"
        guard mkdir(path, 0o755) == 0 else { throw BenchFailure("\(problem): \(Socket.lastError): run as root, outside a container") }
        guard files.allSatisfy({ set($0.key, to: $0.value) }) else {
            throw BenchFailure("\(problem): \(Socket.lastError): enable that controller in \(parent)/cgroup.subtree_control")
        }
        // Each version of cgroups has one of these files, unless the kernel lacks swap.
        if case .memory = limit { _ = set("memory.swap.max", to: "0") || set("memory.swappiness", to: "0") }
    }

    deinit { rmdir(path) }

    /// A command prefix that starts a server in this cgroup. A node reads its memory limit at startup, so it can't be moved here later.
    var launchPrefix: [String] { ["/bin/sh", "-c", #"echo $$ > "$0" && exec "$@""#, "\(path)/cgroup.procs"] }

    func add(_ process: Int32) throws(BenchFailure) {
        guard set("cgroup.procs", to: "\(process)") else { throw BenchFailure("can't move a server into \(path): \(Socket.lastError)") }
    }

    private func set(_ name: String, to value: String) -> Bool {
        (try? FileHandle(forWritingAtPath: "\(path)/\(name)")?.write(contentsOf: Data(value.utf8))) != nil
    }
}
