package import Glibc

package enum ProcessSpawner {
    package enum Output {
        /// Appended to a file, which is created if needed.
        case file(String)
        case descriptor(Int32)
    }

    package struct Failure: Error, CustomStringConvertible {
        package let description: String
    }

    /// Starts a process with default signal actions, whatever this process ignores or blocks. Only SIGHUP stays ignored, because `nohup`
    /// ignores it on purpose.
    /// - Parameter program: a path, or a name to look up in `PATH`. Defaults to the first word.
    /// - Parameter input: the descriptor for standard input, or nil for `/dev/null`. A process with input gets its own process group, so
    ///   that Ctrl-C reaches only the parent that controls it.
    package static func start(_ words: [String], program: String? = nil, input: Int32? = nil, output: Output) throws(Failure) -> pid_t {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        if let input {
            posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO)
        } else {
            posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0)
        }
        switch output {
        case .file(let path): posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, path, O_WRONLY | O_CREAT | O_APPEND, 0o644)
        case .descriptor(let descriptor): posix_spawn_file_actions_adddup2(&actions, descriptor, STDOUT_FILENO)
        }
        posix_spawn_file_actions_adddup2(&actions, STDOUT_FILENO, STDERR_FILENO)
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var signals = sigset_t()
        sigemptyset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        sigfillset(&signals)
        sigdelset(&signals, SIGHUP)
        posix_spawnattr_setsigdefault(&attributes, &signals)
        let group = input == nil ? 0 : POSIX_SPAWN_SETPGROUP
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK | group))
        var arguments = words.map { strdup($0) } + [nil]
        defer { for argument in arguments { free(argument) } }
        var id: pid_t = 0
        let code = posix_spawnp(&id, program ?? words[0], &actions, &attributes, &arguments, environ)
        guard code == 0 else { throw Failure(description: "can't start \(words[0]): \(String(cString: strerror(code)))") }
        return id
    }
}
