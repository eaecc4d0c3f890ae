import Foundation

/// This process's resource usage, from /proc.
struct ProcessUsage: Hashable, Sendable {
    var processorSeconds: Double
    var virtualBytes: Double
    var residentBytes: Double
    /// Since 1970.
    var startSeconds: Double
    var openFiles: Int
    var openFilesMax: Double

    /// Nil if /proc can't be read.
    static func read() -> ProcessUsage? {
        guard let statistics = text("/proc/self/stat"), let system = text("/proc/stat") else { return nil }
        // The program's name, in parentheses, may hold blanks. The fields after it begin with the third of proc(5).
        let fields = (statistics.split(separator: ")").last ?? "").split(separator: " ").map { Double($0) ?? 0 }
        let bootLine = system.split(separator: "\n").first { $0.hasPrefix("btime ") }
        guard fields.count > 21, let bootSeconds = bootLine.flatMap({ Double($0.dropFirst(6)) }) else { return nil }
        func field(_ number: Int) -> Double { fields[number - 3] }
        let ticks = Double(sysconf(Int32(_SC_CLK_TCK)))
        var limits = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limits)
        return ProcessUsage(
            processorSeconds: (field(14) + field(15)) / ticks, virtualBytes: field(23),
            residentBytes: field(24) * Double(sysconf(Int32(_SC_PAGESIZE))), startSeconds: bootSeconds + field(22) / ticks,
            openFiles: (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").count) ?? 0,
            openFilesMax: Double(limits.rlim_cur))
    }

    /// The process in the sections of `INFO`, by Redis's names.
    static var sections: [(section: String, fields: [(String, String)])] {
        let server = [
            ("process_id", String(getpid())), ("arch_bits", String(UInt.bitWidth)), ("os", "Linux"), ("multiplexing_api", "epoll"),
        ]
        var resources = rusage()
        getrusage(Int32(RUSAGE_SELF.rawValue), &resources)
        // `redis-cli --stat` takes the first field whose name begins with `used_memory`.
        var sizes = [("used_memory_peak", Double(resources.ru_maxrss) * 1024)]
        if let usage = read() { sizes = [("used_memory", usage.residentBytes), ("used_memory_rss", usage.residentBytes)] + sizes }
        let memory = sizes.flatMap { name, size in [(name, String(Int(size))), (name + "_human", String(format: "%.2fM", size / 0x1p20))] }
        return [("Server", server), ("Memory", memory)]
    }

    private static func text(_ path: String) -> String? {
        FileManager.default.contents(atPath: path).map { String(decoding: $0, as: UTF8.self) }
    }
}
