import Foundation

/// The resources that processes have used so far, as the operating system reports them.
package struct Usage {
    /// The CPU time, in microseconds.
    package var cpu: Double = 0
    /// Grows whenever a process changes a file. It counts whole folios, so it is not the number of bytes written: see `BlockDevice`.
    package var dirtiedBytes: Double = 0
    /// The largest resident set that any of the processes has had, in bytes.
    package var peakMemory: Double = 0
    /// The largest resident set now, and the most threads.
    var memory: Double = 0
    var threads: Double = 0

    package init(_ ids: [Int32]) {
        for id in ids {
            let status = text(ofFile: "/proc/\(id)/status")
            cpu += Self.cpu(in: text(ofFile: "/proc/\(id)/stat"))
            dirtiedBytes += Self.field("write_bytes:", in: text(ofFile: "/proc/\(id)/io"))
            peakMemory = max(peakMemory, Self.field("VmHWM:", in: status) * 1024)
            memory = max(memory, Self.field("VmRSS:", in: status) * 1024)
            threads = max(threads, Self.field("Threads:", in: status))
        }
    }

    /// Resets `peakMemory` to the current resident set.
    static func resetPeakMemory(of ids: [Int32]) {
        for id in ids { try? FileHandle(forWritingAtPath: "/proc/\(id)/clear_refs")?.write(contentsOf: Data("5".utf8)) }
    }

    /// The CPU time of each event loop of a node. NIO names their threads `NIO-ELT-group-#number`.
    static func eventLoops(of id: Int32) -> [Double] {
        let threads = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/\(id)/task")) ?? []
        return threads.sorted().map { text(ofFile: "/proc/\(id)/task/\($0)/stat") }.filter { $0.contains("(NIO-ELT-") }.map(cpu(in:))
    }

    /// The fields of a `stat` file after the process name, which may contain any character.
    static func fields(in stat: String) -> [Substring] { stat.split(separator: ")").last?.split(separator: " ") ?? [] }

    private static func cpu(in stat: String) -> Double {
        fields(in: stat).dropFirst(11).prefix(2).compactMap { Double($0) }.reduce(0, +) * 1_000_000 / Double(sysconf(Int32(_SC_CLK_TCK)))
    }

    static func field(_ name: String, in text: String) -> Double {
        let line = text.split(separator: "\n").first { $0.hasPrefix(name) }
        return line?.split(whereSeparator: \.isWhitespace).dropFirst().first.flatMap { Double($0) } ?? 0
    }
}

/// A file's contents. Empty if the file can't be read.
func text(ofFile path: String) -> String {
    String(decoding: (try? FileHandle(forReadingAtPath: path)?.readToEnd()) ?? Data(), as: UTF8.self)
}
