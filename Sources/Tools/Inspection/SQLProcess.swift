import DecreeBackup
import DecreeClusterFile
import DecreeProcesses
import Foundation
import Synchronization

/// The `sqlite3` process of `decree sql`. A signal must end it, since a long query holds up the node, and temporary copies must be deleted.
final class SQLProcess: Sendable {
    private let processID = Mutex<pid_t?>(nil)

    /// Installs the signal handlers. Before `sqlite3` starts, a signal deletes `scratch` and exits. Afterwards it only goes to `sqlite3`.
    func watchSignals(deleting scratch: String) -> WatchedSignals {
        WatchedSignals([SIGINT, SIGTERM, SIGHUP].filter { !Self.isIgnored($0) }) { [self] number in
            processID.withLock { (running) -> Void in
                guard let process = running else {
                    ScratchDirectory.delete(scratch)
                    _exit(128 + number)
                }
                // The terminal also sends Ctrl-C to the shell itself, which cancels only its query.
                if number != SIGINT { kill(process, number) }
            }
        }
    }

    /// Runs the shell with the user's `arguments`, unless `script` fails. Returns the exit code.
    ///
    /// The script is passed through a pipe, which needs no disk space. It can't go into `-cmd`: with `.bail on`, SQLite 3.52 and 3.53 exit
    /// with 0 after the first statement there.
    func run(on database: String, after script: String, _ arguments: [String]) throws(ExitFailure) -> Int32 {
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0, fcntl(ends[1], F_SETFD, FD_CLOEXEC) == 0 else { throw OutputFile.failure("make", "a pipe for sqlite3") }
        // Without `.bail on`, the shell would continue after an error, and answer from the shards attached so far.
        let ending = arguments.contains { ["-bail", "--bail"].contains($0) } ? [] : [".bail off"]
        let commands = [".bail on", ".read /proc/self/fd/\(ends[0])"] + ending
        // Reset SIGCHLD: if the parent process left it ignored, the kernel would discard the shell's exit code.
        signal(SIGCHLD, SIG_DFL)
        let relay = try OutputRelay.ifNeeded(isInteractive: Self.isInteractive(arguments))
        let process: pid_t
        do {
            defer { close(ends[0]) }
            process = try spawn([database] + commands.flatMap { ["-cmd", $0] } + arguments, output: relay?.input)
        } catch {
            close(ends[1])
            throw error
        }
        // The write fails only if the shell has exited, and the shell then says why.
        let former = signal(SIGPIPE, SIG_IGN)
        try? OutputFile.write(Array(script.utf8), to: ends[1], named: "the pipe")
        signal(SIGPIPE, former)
        close(ends[1])
        let relayed = Result { () throws(ExitFailure) in try relay?.run() }
        var status: Int32 = 0
        while waitpid(process, &status, 0) < 0, errno == EINTR {}
        processID.withLock { $0 = nil }
        _ = try relayed.get()
        return status & 0x7F == 0 ? status >> 8 & 0xFF : 128 + status & 0x7F
    }

    /// Whether the shell will prompt for queries, because it has none among its arguments.
    static func isInteractive(_ arguments: [String]) -> Bool {
        let valueCounts = [
            "cmd": 1, "escape": 1, "init": 1, "lookaside": 2, "maxsize": 1, "mmap": 1, "newline": 1, "nonce": 1, "nullvalue": 1,
            "pagecache": 2, "separator": 1, "vfs": 1,
        ]
        var rest = arguments[...]
        while let argument = rest.popFirst() {
            guard argument.hasPrefix("-") else { return false }
            rest = rest.dropFirst(valueCounts[String(argument.drop { $0 == "-" })] ?? 0)
        }
        return isatty(STDIN_FILENO) == 1
    }

    private func spawn(_ words: [String], output: Int32?) throws(ExitFailure) -> pid_t {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        if let output { posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO) }
        let arguments = (["sqlite3"] + words).map { strdup($0) } + [nil]
        defer { for argument in arguments { free(argument) } }
        let variables = ProcessInfo.processInfo.environment.map { strdup("\($0)=\($1)") } + [nil]
        defer { for variable in variables { free(variable) } }
        var process: pid_t = 0
        let code: Int32 = processID.withLock { (running) -> Int32 in
            let code = posix_spawnp(&process, "sqlite3", &actions, nil, arguments, variables)
            if code == 0 { running = process }
            return code
        }
        guard code == 0 else {
            let advice = code == ENOENT ? "; install the package of that name" : ""
            throw .unavailable("can't run sqlite3: \(String(cString: strerror(code)))\(advice)")
        }
        return process
    }

    /// Whether a signal is ignored. Such a signal is not watched, so that `nohup` still works.
    private static func isIgnored(_ number: Int32) -> Bool {
        let former = signal(number, SIG_IGN)
        signal(number, former)
        return unsafeBitCast(former, to: Int.self) == unsafeBitCast(SIG_IGN, to: Int.self)
    }
}
