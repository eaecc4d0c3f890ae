package import DecreeClusterFile
import DecreeSharding
import Foundation

/// The options of one start of a single node. A nil value keeps what the node's cluster file says.
package struct SingleNodeSettings {
    package enum Login { case password, open }

    let host: String?
    let port: Int?
    /// The HTTP port, or 0 to close it.
    let httpPort: Int?
    /// The Sentinel port, or 0 to close it.
    package let sentinelPort: Int?
    let clusterMode: ClusterMode?
    package let login: Login?
    /// The absolute path of the Unix socket, or `noSocketKeyword` to close it.
    private let socketPath: String?
    private let socketMode: UInt32?

    private static let noSocketKeyword: String = "none"

    package init(
        host: String?, port: Int?, httpPort: Int?, sentinelPort: Int?, socket: String?, socketMode: String?, clusterMode: String?,
        login: Login?
    ) throws(ExitFailure) {
        let portMax = 65_535 - SingleNodeFile.peerPortOffset
        guard 1...portMax ~= port ?? 1 else {
            throw .usage("--port or DECREE_PORT goes from 1 to \(portMax), so that the peer port above it exists")
        }
        guard 0...65_535 ~= httpPort ?? 0 else { throw .usage("--http-port or DECREE_HTTP_PORT goes from 1 to 65535, or is 0 for none") }
        let plainHost = host.flatMap { ClusterFile.host($0) }
        if let host, plainHost == nil { throw .usage("--bind or DECREE_BIND: '\(host)' is not an address without a port, as in 0.0.0.0") }
        guard 0...65_535 ~= sentinelPort ?? 0 else {
            throw .usage("--sentinel-port or DECREE_SENTINEL_PORT goes from 1 to 65535, or is 0 for none")
        }
        let path = socket.map { $0 == Self.noSocketKeyword || $0.isEmpty ? $0 : URL(fileURLWithPath: $0).path }
        if let path, path != Self.noSocketKeyword, let problem = UnixSocket.problem(withPath: path) {
            throw .usage("--socket or DECREE_SOCKET: \(problem)")
        }
        if let socketMode, let problem = UnixSocket.problem(withMode: socketMode) {
            throw .usage("--socket-mode or DECREE_SOCKET_MODE: \(problem)")
        }
        if let clusterMode, ClusterMode(rawValue: clusterMode) == nil {
            throw .usage("--cluster-mode or DECREE_CLUSTER_MODE is '\(clusterMode)': write standalone or emulated")
        }
        socketPath = path
        self.socketMode = socketMode.flatMap { UnixSocket.mode($0) }
        self.clusterMode = clusterMode.flatMap { ClusterMode(rawValue: $0) }
        self.sentinelPort = sentinelPort
        self.host = plainHost
        self.port = port
        self.httpPort = httpPort
        self.login = login
    }

    /// The node's Unix socket after applying these settings to its `former` one.
    func socket(after former: UnixSocket?) throws(ExitFailure) -> UnixSocket? {
        guard let path = socketPath ?? former?.path else {
            guard socketMode == nil else { throw .usage("--socket-mode needs a socket: give --socket or DECREE_SOCKET") }
            return nil
        }
        return path == Self.noSocketKeyword ? nil : UnixSocket(path: path, mode: socketMode ?? former?.mode ?? UnixSocket.defaultMode)
    }
}
