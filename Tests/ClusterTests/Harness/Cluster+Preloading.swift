import DecreeProcesses
import Foundation

extension Cluster {
    /// Compiles C functions that override the system's, and returns the command prefix that preloads them.
    func preloading(_ source: String) throws -> [String] {
        let library = directory + "/preloaded.so"
        try source.write(toFile: library + ".c", atomically: true, encoding: .utf8)
        let build = try Program.run(["cc", "-shared", "-fPIC", "-o", library, library + ".c"])
        guard build.ending == .exited(0) else { throw HarnessFailure(description: "cc: \(build.output)") }
        return ["env", "LD_PRELOAD=\(library)"]
    }
}
