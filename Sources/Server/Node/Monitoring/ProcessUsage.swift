// Several modules include the header of `timeval`, and the compiler may assign its fields to one of these.
import CDispatch
import CoreFoundation
import Foundation
import DecreePaxos

/// This process's resource usage, from /proc.
struct ProcessUsage: Hashable, Sendable {
    var cpuSeconds: Double
    var virtualBytes: Double
    var residentBytes: Double
    /// The process's start time, in seconds since 1970.
    var startTimeSeconds: Double
    var openFiles: Int
    var openFilesMax: Double

    /// Reads the current usage. Returns nil if /proc can't be read.
    static func read() -> ProcessUsage? {
        guard let fields = statusFields, let system = readFile("/proc/stat") else { return nil }
        let bootLine = system.split(separator: "\n").first { $0.hasPrefix("btime ") }
        guard let bootSeconds = bootLine.flatMap({ Double($0.dropFirst(6)) }) else { return nil }
        func field(_ number: Int) -> Double { fields[number - 3] }
        let ticks = Double(sysconf(Int32(_SC_CLK_TCK)))
        var limits = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limits)
        return ProcessUsage(
            cpuSeconds: (field(14) + field(15)) / ticks, virtualBytes: field(23),
            residentBytes: field(24) * Double(sysconf(Int32(_SC_PAGESIZE))), startTimeSeconds: bootSeconds + field(22) / ticks,
            openFiles: (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").count) ?? 0,
            openFilesMax: Double(limits.rlim_cur))
    }

    /// When the process began, on `BootClock`. The kernel rounds that down to 10 ms. Nil if /proc can't be read.
    static var startedAt: Instant? {
        statusFields.map { min(Instant(nanoseconds: Int64($0[22 - 3] * 1e9) / Int64(sysconf(Int32(_SC_CLK_TCK)))), BootClock.now) }
    }

    /// The fields of /proc/self/stat from field 3 of proc(5) on. They follow the program's name, which may contain spaces.
    private static var statusFields: [Double]? {
        let fields = readFile("/proc/self/stat")?.split(separator: ")").last?.split(separator: " ").map { Double($0) ?? 0 }
        return fields.flatMap { $0.count > 21 ? $0 : nil }
    }

    /// The process's fields for `INFO`, under Redis's names.
    static var infoSections: [(section: String, fields: [(String, String)])] {
        let server = [
            ("process_id", String(getpid())), ("arch_bits", String(UInt.bitWidth)), ("os", "Linux"), ("multiplexing_api", "epoll"),
        ]
        let processor: [(String, String)] = [(RUSAGE_SELF, ""), (RUSAGE_CHILDREN, "_children")].flatMap {
            who, suffix -> [(String, String)] in
            let used = resourceUsage(of: who.rawValue)
            return [("used_cpu_sys" + suffix, secondsText(used.ru_stime)), ("used_cpu_user" + suffix, secondsText(used.ru_utime))]
        }
        return [("Server", server), ("Memory", memoryFields), ("CPU", processor)]
    }

    /// The memory fields for `INFO`. They do not use `ProcessUsage.read`, whose cost grows with the number of open files.
    private static var memoryFields: [(String, String)] {
        let pageBytes = sysconf(Int32(_SC_PAGESIZE))
        let residentPages = readFile("/proc/self/statm")?.split(separator: " ").dropFirst().first.flatMap { Int($0) } ?? 0
        let resident = residentPages * pageBytes
        // `used_memory` must come first: `redis-cli --stat` takes the first field whose name begins with that.
        let sizes: [(String, Int)] = [
            ("used_memory", resident), ("used_memory_rss", resident),
            ("used_memory_peak", max(resourceUsage(of: RUSAGE_SELF.rawValue).ru_maxrss * 1024, resident)),
            ("total_system_memory", sysconf(Int32(_SC_PHYS_PAGES)) * pageBytes),
        ]
        let fields: [(String, String)] = sizes.flatMap { name, size -> [(String, String)] in
            [(name, String(size)), (name + "_human", String(format: "%.2fM", Double(size) / 0x1p20))]
        }
        // Redis defines the ratio as `used_memory_rss` over `used_memory`.
        return fields + [("mem_fragmentation_ratio", "1.00")]
    }

    private static func resourceUsage(of who: Int32) -> rusage {
        var resourceUsage = rusage()
        getrusage(who, &resourceUsage)
        return resourceUsage
    }

    private static func secondsText(_ time: timeval) -> String { String(format: "%ld.%06ld", time.tv_sec, time.tv_usec) }

    private static func readFile(_ path: String) -> String? {
        FileManager.default.contents(atPath: path).map { String(decoding: $0, as: UTF8.self) }
    }
}
