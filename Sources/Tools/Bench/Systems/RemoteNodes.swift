/// The nodes of a running cluster, and the user's shell commands that kill and start one.
package struct RemoteNodes: Sendable {
    let cluster: String
    let endpoints: [Endpoint]
    private let names: [String]
    private let kill: String
    private let start: String

    /// Throws if a shell could take a name or a host for more than one word. They come from the cluster, not from the user.
    init(cluster: String, names: [String], _ endpoints: [Endpoint], kill: String, start: String) throws(BenchFailure) {
        if let odd = (names + endpoints.map(Self.host)).first(where: { $0.wholeMatch(of: /[A-Za-z0-9_:][A-Za-z0-9_.:%-]*/) == nil }) {
            throw BenchFailure("\(odd.debugDescription) can't be put into a shell command")
        }
        self.cluster = cluster
        self.names = names
        self.endpoints = endpoints
        self.kill = kill
        self.start = start
    }

    func killCommand(_ node: Int) -> String { filled(kill, node) }

    func startCommand(_ node: Int) -> String { filled(start, node) }

    private func filled(_ command: String, _ node: Int) -> String {
        command.replacing("{node}", with: names[node]).replacing("{host}", with: Self.host(endpoints[node]))
    }

    private static func host(_ endpoint: Endpoint) -> String { endpoint.host.filter { !"[]".contains($0) } }
}
