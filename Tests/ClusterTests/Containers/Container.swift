import DecreeProcesses
import Foundation
import Testing

/// Runs a `ContainerSpec` without a container engine: as process 1 and as its user, in a root that has this machine's programs.
struct Container: Sendable {
    /// Whether containers can run on this machine. The only reliable check is to try it.
    static let isAvailable: Bool =
        Namespaces.areAvailable && ["nsenter", "setpriv", "ldd"].allSatisfy { Program.path(of: $0) != nil }
        && (try? Program.run(["unshare", "--pid", "--fork", "--mount-proc", "true"]))?.ending == .exited(0)

    let spec: ContainerSpec
    let node: Cluster.Node
    let cluster: Cluster
    let network: ContainerNetwork

    private var volume: String { cluster.data(of: node) }
    private var processFile: String { volume + ".pid" }

    /// The host's process ID of the container's process 1. Nil if it is not running.
    private var processID: Int32? {
        guard cluster.process(node)?.poll() == nil else { return nil }
        return (try? String(contentsOfFile: processFile, encoding: .utf8)).flatMap { Int32($0) }
    }

    func start() throws {
        unlink(processFile)
        try cluster.start(node, with: isolated(spec.entrypoint + spec.arguments, processFile: processFile))
    }

    func stop() throws {
        if !spec.preStop.isEmpty { cluster.expect(passes(.command(spec.preStop)), "\(spec.name): \(spec.preStop) fails") }
        let ending = try end(by: SIGTERM)
        cluster.expect(ending == .exited(0), "\(spec.name) ends with \(ending)")
    }

    func crash() throws { _ = try end(by: SIGKILL) }

    func removeVolume() throws { try FileManager.default.removeItem(atPath: volume) }

    /// Runs a command in the container, as `kubectl exec` does. Its standard output goes to the host file `output`.
    func run(_ words: [String], output: String? = nil) throws -> (ending: ChildProcess.ExitStatus, output: String) {
        guard let processID else { throw HarnessFailure(description: "\(spec.name) does not run") }
        let redirection = output.map { ["sh", "-c", #"exec "$@" >"$0""#, $0] } ?? []
        let entering = ["nsenter", "--target", "\(processID)", "--mount", "--pid", "--net", "--root"]
        return try Program.run(redirection + entering + asUser(words), seconds: 120)
    }

    /// Runs another container with the same volume, as `docker compose run` does. Its standard input is the host file `input`.
    func runBeside(_ arguments: [String], variables: [String] = [], input: String) throws -> (
        ending: ChildProcess.ExitStatus, output: String
    ) {
        let words = isolated(["env"] + variables + spec.entrypoint + arguments, processFile: processFile + ".beside")
        return try Program.run(["sh", "-c", #"exec "$@" <"$0""#, input] + words, seconds: 120)
    }

    /// Whether the readiness probe passes once. The manifest's threshold is ignored, so that the next fault comes as early as possible.
    var isReady: Bool { passes(spec.readinessProbe) }
    var isLive: Bool { spec.livenessProbes.allSatisfy(passes) }

    func wait(until state: String, _ condition: (Container) -> Bool) throws {
        var hasEnded: Bool { cluster.process(node)?.poll() != nil }
        guard Deadline(120).wait(pollMilliseconds: 250, until: { hasEnded || condition(self) }), !hasEnded else {
            throw HarnessFailure(description: "\(spec.name) is not \(state):\n\(cluster.lastLines(node))")
        }
    }

    private func passes(_ probe: ContainerSpec.Probe) -> Bool {
        switch probe {
        case .command(let words): (try? run(words))?.ending == .exited(0)
        case .get(let path, let port): network.get(path, from: SocketAddress(host: node.client.host, port: port))?.status == 200
        }
    }

    private func end(by signal: Int32) throws -> ChildProcess.ExitStatus {
        guard let processID, kill(processID, signal) == 0, let ending = cluster.process(node)?.wait(seconds: spec.graceSeconds) else {
            throw HarnessFailure(description: "\(spec.name) does not end by signal \(signal):\n\(cluster.lastLines(node))")
        }
        return ending
    }

    private func isolated(_ words: [String], processFile: String) -> [String] {
        node.prefix + ["unshare", "--mount", "--pid", "--kill-child", "bash", "-ec", setup(processFile: processFile), "setup"]
            + asUser(words)
    }

    private func asUser(_ words: [String]) -> [String] {
        let ids = spec.user.components(separatedBy: ":")
        // A change of user would clear the signal that ends the process together with `unshare`.
        let user = ["setpriv", "--reuid", ids[0], "--regid", ids[ids.count - 1], "--clear-groups", "--no-new-privs", "--pdeathsig", "keep"]
        let variables = ["PATH=/program:/usr/bin:/bin"] + spec.variables.map { "\($0.key)=\($0.value)" }
        return user + ["env", "-i", "-C", spec.workingDirectory] + variables + words
    }

    /// The script that builds the container's root. Its mounts exist only in the container's namespace, and disappear with it.
    private func setup(processFile: String) -> String {
        """
        umask 022
        root=\(Self.quoted(volume + ".root")) volume=\(Self.quoted(volume)) program=\(Self.quoted(DecreeExecutable.path))
        bind() {
          if [ -d "$1" ]; then mkdir -p "$root$2"; else install -D /dev/null "$root$2"; fi
          mount --bind -o "$3" "$1" "$root$2"
        }
        mkdir -p "$root"
        mount -t tmpfs -o mode=755 root "$root"
        for folder in /usr /bin $(ldd "$program" | grep -o '/.*/' | sort -u); do bind "$folder" "$folder" ro; done
        bind "$program" /program/decree ro
        bind /dev /dev ro
        bind \(Self.quoted(network.hostsFile)) /etc/hosts ro
        echo 'hosts: files' >"$root/etc/nsswitch.conf"
        mount -t proc -o X-mount.mkdir proc "$root/proc"
        \(spec.mounts.sorted { $0.key < $1.key }.map { Self.commands(for: $0.value, at: $0.key) }.joined(separator: "\n"))
        mount -o remount,bind,\(spec.hasReadOnlyRoot ? "ro" : "rw") "$root"
        read -r id _ </proc/self/stat
        printf %s "$id" >\(Self.quoted(processFile))
        exec unshare --root "$root" "$@"
        """
    }

    private static func commands(for mount: ContainerSpec.Mount, at path: String) -> String {
        switch mount {
        case .scratch: #"mount -t tmpfs -o X-mount.mkdir scratch "$root\#(path)""#
        case .readOnlyFile(let text): #"printf %s \#(quoted(text)) | install -D -m 444 /dev/stdin "$root\#(path)""#
        case .volume(let owner):
            """
            install -d -m 700 "$volume/lost+found"
            chown \(owner) "$volume"
            chmod 2775 "$volume"
            bind "$volume" \(path) rw
            """
        }
    }

    private static func quoted(_ text: String) -> String { "'" + text.replacing("'", with: #"'\''"#) + "'" }
}
