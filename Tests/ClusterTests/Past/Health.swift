import DecreeRESP

/// Compares the health that the nodes report with the service that clients get.
struct Health {
    enum Service { case everyKey, someKeys, noKey }

    let deployment: Deployment

    /// One key for each prefix. They exist from the beginning.
    static let probes = Layout.prefixes.map { $0 + ":probe" }

    /// How many of the probe keys the node serves. Nil if it wrongly reports one as absent.
    func service(of node: Int) -> Service? {
        let layout = deployment.layout
        let replies = layout.serving.map { deployment.ask(node, "GET", Self.probes[layout.shards[$0].keys.lowerBound], seconds: 2) }
        guard !replies.contains(.null) else { return nil }
        let count = replies.count { $0 != nil && $0?.errorCode == nil }
        return count == replies.count ? .everyKey : count == 0 ? .noKey : .someKeys
    }

    /// Expects a node that serves every key to be ready, and one that serves none not to be. Waits for both to settle.
    func expect(_ wanted: Service?, at nodes: [Int]) throws {
        for node in nodes {
            var seen = ""
            try deployment.wait("\(deployment.name(node)) \(seen)\n\(deployment.cluster.lastLines(deployment.cluster.nodes[node], 4))") {
                guard let service = service(of: node) else { throw HarnessFailure(description: "\(deployment.name(node)) misses a key") }
                let ready = HTTPClient.get("/ready", from: deployment.cluster.nodes[node].http)
                seen = "serves \(service), and /ready answers \(ready?.status ?? 0): \(ready?.body ?? "")"
                return service == wanted ?? service && (service == .someKeys || (service == .everyKey) == (ready?.status == 200))
            }
        }
    }

    /// Expects that all nodes serve, and that `decree status --check` passes.
    func expectGreen() throws {
        try expect(.everyKey, at: deployment.up)
        var status = (succeeds: false, output: "")
        try deployment.wait("decree status --check fails: \(status.output)") {
            status = try deployment.attempt(["status", "--check"] + deployment.endpoint(deployment.up[0]))
            return status.succeeds
        }
        try deployment.journal.awaitWrites()
    }
}
