import DecreeBench
import DecreeProcesses
import Foundation
import Testing

private let valkey = Program.path(of: "valkey-server")

extension ClusterTests {
    /// Runs the recovery benchmark on servers with known faults, passed with `--server` as a user would.
    @Suite(.timeLimit(.minutes(4)))
    final class FaultyServers {
        private let folder = NSTemporaryDirectory() + "decree-faulty-\(UUID().uuidString)"
        private let durableValkey = "valkey-server --bind 127.0.0.1 --port {port} --appendonly yes --appendfsync always --save ''"

        private static let ignoredSyncs = "int fsync(int f) { return 0; } int fdatasync(int f) { return 0; }"
        /// Runs each sync on another thread and returns early. Only the next write or sync waits for it to finish.
        private static let earlyAnswers = """
            #include <pthread.h>
            #include <sys/syscall.h>
            #include <unistd.h>
            static __thread pthread_t last;
            static void *run(void *f) { syscall(SYS_fsync, (long)f); close((long)f); return 0; }
            static void finish(void) { if (last) pthread_join(last, 0); last = 0; }
            int fdatasync(int f) { finish(); return pthread_create(&last, 0, run, (void *)(long)dup(f)); }
            ssize_t pwrite64(int f, const void *b, size_t n, off_t at) { finish(); return syscall(SYS_pwrite64, f, b, n, at); }
            """

        init() throws { try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true) }

        deinit {
            try? FileManager.default.removeItem(atPath: folder)
        }

        @Test func onlyPowerCutScenarioDetectsIgnoredSyncs() throws {
            let words = benchmark("--scenarios all power --sizes 300", server: try decree(preloading: Self.ignoredSyncs))
            let output = try Self.output(of: words, exitCode: 69)
            #expect(output.contains(/out of bounds: power, Your server: lost writes [\d,]+\n/), "\(output)")
        }

        @Test func powerCutBenchmarkCatchesServerThatRepliesBeforeSync() throws {
            let words = benchmark("--scenarios power --sizes 100 101", server: try decree(preloading: Self.earlyAnswers))
            #expect(try Self.output(of: words, exitCode: 69).contains("out of bounds: power, Your server: lost writes"))
        }

        /// The wrapper script stays the server's parent, so this also checks that the kill reaches child processes.
        @Test(.enabled(if: valkey != nil, "no Valkey")) func powerCutBenchmarkFailsIfItsNegativeControlLosesNoWrites() throws {
            let script = "#!/bin/sh\n'\(try #require(valkey))' \"$@\" --appendfsync always\nexit\n"
            try script.write(toFile: folder + "/valkey-server", atomically: true, encoding: .utf8)
            chmod(folder + "/valkey-server", 0o755)
            let words = benchmark("--scenarios power --sizes 100", server: durableValkey + " --dir {dir}")
            let output = try Self.output(of: ["env", "PATH=\(folder):/usr/bin:/bin"] + words, exitCode: 69)
            #expect(output.hasSuffix("out of bounds: power, Valkey, everysec: lost writes 0\n"))
        }

        /// Under another supervisor the kernel refuses the seccomp filter, as an old kernel does.
        @Test(.enabled(if: valkey != nil, "no Valkey")) func flippedBitIsDetectedWhenPowerCutIsUnavailable() throws {
            let words = benchmark("--sizes 100 --keys 100 --repair-seconds 2", server: durableValkey + " --dir {dir}")
            let output = try DiskSupervisor(delay: nil).launch { try Self.output(of: words, exitCode: 69) }
            #expect(output.contains("The scenario power is left out"))
            #expect(output.contains("out of bounds: damage, Your server: wrong answers 1"))
        }

        @Test(.enabled(if: valkey != nil, "no Valkey")) func serverWithDataOutsideGivenDirectoryIsRefused() throws {
            let words = benchmark("", server: durableValkey + " --dir \(folder) --logfile {dir}/log")
            #expect(try Self.output(of: words, exitCode: 64).contains("keep all its data in {dir}"))
        }

        private func decree(preloading source: String) throws -> String {
            try source.write(toFile: folder + "/fault.c", atomically: true, encoding: .utf8)
            _ = try Self.output(of: ["clang", "-shared", "-fPIC", folder + "/fault.c", "-o", folder + "/fault.so"], exitCode: 0)
            return "LD_PRELOAD=\(folder)/fault.so \(DecreeExecutable.path) serve --data {dir} --port {port}"
        }

        private func benchmark(_ options: String, server: String) -> [String] {
            let words = "bench recovery --clients 4 --port \(FreePorts.pick(7)[0]) \(options)".split(separator: " ").map(String.init)
            return [DecreeExecutable.path] + words + ["--directory", folder, "--server", server]
        }

        private static func output(of words: [String], exitCode: Int32) throws -> String {
            let (ending, output) = try Program.run(words, seconds: 200)
            try #require(ending == .exited(exitCode), "\(output)")
            return output
        }
    }
}
