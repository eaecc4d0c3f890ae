package import ClusterFile
import Sharding

/// What one start of a single node asks for. Nil keeps what the node's file says.
package struct SingleNodeSettings {
    package enum Login { case password, open }

    let host: String?
    let port: Int?
    /// 0 closes the port.
    let httpPort: Int?
    let login: Login?

    package init(host: String?, port: Int?, httpPort: Int?, login: Login?) throws(ExitFailure) {
        let portMax: Int = 65_535 - SingleNodeFile.peerPortDistance
        guard 1...portMax ~= port ?? 1 else {
            throw .usage("--port or DECREE_PORT goes from 1 to \(portMax), so that the peer port above it exists")
        }
        guard 0...65_535 ~= httpPort ?? 0 else { throw .usage("--http-port or DECREE_HTTP_PORT goes from 1 to 65535, or is 0 for none") }
        let plainHost: String? = host.flatMap { ClusterFile.host($0) }
        if let host, plainHost == nil { throw .usage("--bind or DECREE_BIND: '\(host)' is no address without a port, as in 0.0.0.0") }
        self.host = plainHost
        self.port = port
        self.httpPort = httpPort
        self.login = login
    }
}
