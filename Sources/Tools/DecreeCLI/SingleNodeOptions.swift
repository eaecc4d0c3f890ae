import ArgumentParser
import DecreeClusterFile
import DecreeLaunch
import Foundation

/// The options of `decree serve` without a cluster file.
struct SingleNodeOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The address for clients and HTTP, such as 0.0.0.0. By default 127.0.0.1.", valueName: "host"))
    var bind: String?

    @Option(help: "The client port. By default 6379.")
    var port: Int?

    @Option(help: ArgumentHelp("The port for the status page, metrics and probes; 0 closes it. By default none.", valueName: "port"))
    var httpPort: Int?

    @Option(help: ArgumentHelp("A port at which the node is only a Sentinel; 0 closes it. By default none.", valueName: "port"))
    var sentinelPort: Int?

    @Option(help: ArgumentHelp("A Unix socket for clients; 'none' closes it. By default none.", valueName: "path"))
    var socket: String?

    @Option(help: ArgumentHelp("The socket's permissions. By default 600.", valueName: "mode"))
    var socketMode: String?

    @Option(help: ArgumentHelp("emulated for clients that need a Redis Cluster. By default standalone.", valueName: "mode"))
    var clusterMode: String?

    @Option(help: "The clients' password. Other users of the machine can see it: prefer DECREE_PASSWORD or DECREE_PASSWORD_FILE.")
    var password: String?

    @Flag(help: "Accept all clients without a password, even from the network.")
    var noPassword: Bool = false

    /// The name of one of these options that was given on the command line. Nil if none was.
    var firstGivenOption: String? {
        let all: [(name: String, isGiven: Bool)] = [
            ("--bind", bind != nil), ("--port", port != nil), ("--http-port", httpPort != nil), ("--password", password != nil),
            ("--no-password", noPassword), ("--sentinel-port", sentinelPort != nil), ("--socket", socket != nil),
            ("--socket-mode", socketMode != nil), ("--cluster-mode", clusterMode != nil),
        ]
        return all.first { $0.isGiven }?.name
    }

    func validate() throws {
        guard password != "" else { throw ValidationError("--password is empty: give one, or --no-password") }
        guard password == nil || !noPassword else { throw ValidationError("--password does not go with --no-password") }
    }

    /// Copies `--password` into the environment, since the cluster file refers only to the variable.
    func exportPassword() {
        if let password { setenv(Secret.passwordVariable, password, 1) }
    }

    func settings() throws(ExitFailure) -> SingleNodeSettings {
        try SingleNodeSettings(
            host: bind ?? Variable.bind.text, port: try Variable.port.value(unless: port),
            httpPort: try Variable.httpPort.value(unless: httpPort), sentinelPort: try Variable.sentinelPort.value(unless: sentinelPort),
            socket: socket ?? Variable.socket.text, socketMode: socketMode ?? Variable.socketMode.text,
            clusterMode: clusterMode ?? Variable.clusterMode.text, login: try login())
    }

    private func login() throws(ExitFailure) -> SingleNodeSettings.Login? {
        if noPassword { return .open }
        if password != nil { return .password }
        let isOpen = try Variable.noPassword.isOn()
        guard try Secret.readEnvironment(Secret.passwordVariable) != nil else { return isOpen ? .open : nil }
        guard !isOpen else { throw .usage("DECREE_NO_PASSWORD does not go with a password: unset one of the two") }
        return .password
    }
}
