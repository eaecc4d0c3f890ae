import Foundation

/// A cgroup that limits the memory of one server. The kernel's cache of the server's files counts against the limit.
final class MemoryGroup {
    private let path: String

    init(byteCount: Int) throws(BenchFailure) {
        let own = text(ofFile: "/proc/self/cgroup").split(separator: "\n").map { $0.split(separator: ":", maxSplits: 2) }
        let firstVersion = own.first { $0.count == 3 && $0[1] == "memory" }.map { "/sys/fs/cgroup/memory\($0[2])" }
        // In the second version of cgroups, only the root may have both processes and limited children.
        path = "\(firstVersion ?? "/sys/fs/cgroup")/decree-bench-\(UUID().uuidString)"
        let (limit, swap) = firstVersion == nil ? ("memory.max", "memory.swap.max") : ("memory.limit_in_bytes", "memory.swappiness")
        guard mkdir(path, 0o755) == 0, set(limit, to: byteCount) else {
            throw BenchFailure("can't limit memory with the cgroup \(path): \(Socket.lastError): run as root, outside a container")
        }
        // A kernel without swap lacks this file.
        _ = set(swap, to: 0)
    }

    deinit { rmdir(path) }

    /// The words in front of a server's command. A node reads its limit when it starts, so it has to be in the group by then.
    var launcher: [String] { ["/bin/sh", "-c", #"echo $$ > "$0" && exec "$@""#, "\(path)/cgroup.procs"] }

    private func set(_ name: String, to number: Int) -> Bool {
        (try? FileHandle(forWritingAtPath: "\(path)/\(name)")?.write(contentsOf: Data("\(number)".utf8))) != nil
    }
}
