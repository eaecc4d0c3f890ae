import Foundation

/// Three etcd members. Clients use their HTTP/JSON gateway.
struct EtcdDriver: SystemDriver {
    struct Timers {
        static let defaults = Timers(system: "etcd", heartbeatMilliseconds: 100, electionMilliseconds: 1000)
        /// The timers closest to Decree's election timeout of 306 ms. etcd counts its timeout in whole heartbeats.
        static let decree = Timers(system: "etcd, Decree's timers", heartbeatMilliseconds: 50, electionMilliseconds: 300)

        let system: String
        let heartbeatMilliseconds: Int
        let electionMilliseconds: Int

        var arguments: [String] { ["--heartbeat-interval", "\(heartbeatMilliseconds)", "--election-timeout", "\(electionMilliseconds)"] }
    }

    let productName: String? = "etcd"
    let guaranteeNote: String =
        "A write is synced on two of three members before it is answered (Raft). Reads are linearizable. Clients use the HTTP/JSON "
        + "gateway, which costs more than gRPC."
    let program: String = "etcd"
    let wireProtocol: LoadSettings.WireProtocol = .etcd
    let port: Int
    let timers: Timers
    /// Whether the nodes that start have lost their data, and join as new members.
    var isRejoining: Bool = false

    var recovery: String {
        "The other members elect a new leader (\(timers.arguments.joined(separator: " "))). "
            + "A restarted member fetches the entries that it lacks, or a snapshot."
    }

    var name: String { timers.system }
    var failoverLabel: String? { "timeout " + Text.duration(Double(timers.electionMilliseconds) * 1000, digits: Text.compactNumber) }
    var endpoints: [Endpoint] { (0..<3).map { Endpoint(port: port + $0) } }

    private func peerURL(_ node: Int) -> String { "http://127.0.0.1:\(port + 10 + node)" }

    func command(_ node: Int, _ directory: String) -> [String] {
        let members = (0..<3).map { "e\($0 + 1)=\(peerURL($0))" }.joined(separator: ",")
        let client = "http://\(endpoints[node])"
        return [
            program, "--name", "e\(node + 1)", "--data-dir", "\(directory)/data\(node + 1)", "--listen-client-urls", client,
            "--advertise-client-urls", client, "--listen-peer-urls", peerURL(node), "--initial-advertise-peer-urls", peerURL(node),
            "--initial-cluster", members, "--initial-cluster-state", isRejoining ? "existing" : "new", "--initial-cluster-token", "bench",
            "--quota-backend-bytes", "8589934592", "--log-level", "error",
        ] + timers.arguments
    }

    private struct Status: Decodable {
        let header: Header
        let leader: String?
        let raftAppliedIndex: String?

        struct Header: Decodable {
            let member_id: String
        }
    }

    func leader() -> Int? { endpoints.indices.first { status($0).map { $0.leader == $0.header.member_id } ?? false } }

    func position(_ node: Int) -> UInt64? {
        guard let status = status(node), let leader = status.leader, leader != "0" else { return nil }
        return status.raftAppliedIndex.flatMap { UInt64($0) }
    }

    private func status(_ node: Int) -> Status? {
        guard let body = try? post(node, "/v3/maintenance/status", "{}") else { return nil }
        return try? JSONDecoder().decode(Status.self, from: Data(body))
    }

    private struct Members: Decodable {
        let members: [Member]

        struct Member: Decodable {
            let ID: String
            let peerURLs: [String]
        }
    }

    /// To etcd, a member that has lost its files is a new member: this removes the old one and adds the new one.
    func replace(_ node: Int, in cluster: Cluster, meanwhile: () throws -> Void) throws {
        let otherLiveNode = try otherLiveNode(for: node)
        let body = try post(otherLiveNode, "/v3/cluster/member/list", "{}")
        let members = try? JSONDecoder().decode(Members.self, from: Data(body))
        guard let member = members?.members.first(where: { $0.peerURLs.contains(peerURL(node)) }) else {
            throw BenchFailure("etcd does not know its member e\(node + 1)")
        }
        // etcd refuses a change until its members have been connected for 5 s.
        for (change, json) in [("remove", #"{"ID":"\#(member.ID)"}"#), ("add", #"{"peerURLs":["\#(peerURL(node))"]}"#)] {
            try cluster.wait("member \(change)", seconds: 30) { (try? post(otherLiveNode, "/v3/cluster/member/\(change)", json)) != nil }
        }
        cluster.driver = EtcdDriver(port: port, timers: timers, isRejoining: true)
        try cluster.start(node)
        try meanwhile()
    }

    private func post(_ node: Int, _ path: String, _ json: String) throws(BenchFailure) -> [UInt8] {
        try Server(endpoints[node], .etcd, timeout: 5).post(path, json)
    }
}
