import DecreeProcesses
import Glibc

/// Runs this program in another process with other arguments, so that a run that traps ends only that process.
struct ChildProcess {
    let lines: [String]
    let hasSucceeded: Bool
    /// The signal that ended the process; nil if it exited by itself.
    let signal: Int32?

    /// Returns standard output and standard error together. Calls `each` with every line as it arrives.
    static func run(_ arguments: [String], seconds: Double, each: (String) -> Void = { _ in }) -> ChildProcess {
        var pipes: [Int32] = [0, 0]
        guard pipe(&pipes) == 0, pipes.allSatisfy({ fcntl($0, F_SETFD, FD_CLOEXEC) == 0 }),
            let child = try? ProcessSpawner.start(["decree-simulate"] + arguments, program: "/proc/self/exe", output: .descriptor(pipes[1]))
        else {
            return ChildProcess(lines: ["this program can't be started again"], hasSucceeded: false, signal: nil)
        }
        close(pipes[1])
        let lines = read(pipes[0], until: ContinuousClock.now + .seconds(min(seconds, 1e9)), each)
        close(pipes[0])
        // At this point the process has either closed its output or used up its time.
        kill(child, SIGKILL)
        var status: Int32 = 0
        while waitpid(child, &status, 0) < 0, errno == EINTR {}
        let signal = status & 0x7F
        return ChildProcess(lines: lines, hasSucceeded: status == 0, signal: signal == 0 ? nil : signal)
    }

    private static func read(_ file: Int32, until end: ContinuousClock.Instant, _ each: (String) -> Void) -> [String] {
        var lines: [String] = []
        var open: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while true {
            var wait = pollfd(fd: file, events: Int16(POLLIN), revents: 0)
            let left = (end - ContinuousClock.now) / .milliseconds(1)
            guard left > 0 else { break }
            if poll(&wait, 1, Int32(min(left.rounded(.up), 1e6))) <= 0 { continue }
            let count = Glibc.read(file, &buffer, buffer.count)
            guard count > 0 else { break }
            for byte in buffer[..<count] {
                guard byte == UInt8(ascii: "\n") else {
                    open.append(byte)
                    continue
                }
                lines.append(String(decoding: open, as: UTF8.self))
                each(lines[lines.count - 1])
                open = []
            }
        }
        if !open.isEmpty { lines.append(String(decoding: open, as: UTF8.self)) }
        return lines
    }
}
