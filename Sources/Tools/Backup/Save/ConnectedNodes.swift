import DecreeClient
import DecreeClusterFile
import DecreeRESP
import DecreeSharding
import DecreeStatus
import Foundation

/// A running cluster as the source of a backup. It keeps its connections open.
final class ConnectedNodes: BackupSource {
    /// A page of a log has at least one entry, however long that is.
    private static let replyBytesMax: Int = 1 << 30

    /// A node that hangs would cost a timeout for each shard.
    private static let silenceMilliseconds: Int64 = 10_000

    /// The address that the operator has named.
    private let endpoint: String
    /// Its endpoint is the node that has given the last status.
    private var access: NodeAccess
    /// The nodes that have let a request time out, and when.
    private var silentAt: [String: Int64] = [:]
    /// Connections on which no answer is due.
    private var idle: [String: [NodeClient]] = [:]
    private(set) var connectionCount: Int = 0

    /// The nodes of the last status, for when the endpoint fails.
    private var others: [String] = []
    /// The addresses at which the cluster has been found, and as what. A restored cluster is followed only from these and the endpoint.
    private var confirmed: [String: ClusterIdentity] = [:]
    /// The cluster of the last status. Each new connection has to lead there.
    private var identity: ClusterIdentity?

    /// The name of the node that a status has had at each address.
    private var names: [String: String] = [:]

    /// How far the nodes' clocks are ahead of this machine's.
    private var clockOffset: Int64 = 0

    /// Whether the last status has failed because a node refuses the certificate or the login, and no other node has given it.
    private(set) var isRefused: Bool = false

    init(_ access: NodeAccess) { (self.access, endpoint) = (access, access.endpoint) }

    /// Takes other credentials.
    func use(_ next: NodeAccess) {
        access = next.at(access.endpoint)
        idle = [:]
    }

    var milliseconds: Int64 { Int64(DispatchTime.now().uptimeNanoseconds / 1_000_000) }

    /// By the clocks of the nodes, which stamp the entries.
    var wallMilliseconds: UInt64 { UInt64(clamping: Self.ownClock + clockOffset) }

    private static var ownClock: Int64 { Int64(Date().timeIntervalSince1970 * 1000) }

    /// A single wrong clock is outvoted. A node's clock counts as equal to this one if it has shown any time between `asked` and now.
    private func takeClocks(of status: ClusterStatus, asked: Int64) {
        let now: Int64 = Self.ownClock
        let offsets: [Int64] = status.nodes.compactMap { $0.status?.clockMilliseconds }.map { Int64(clamping: $0) }.map {
            $0 - min(max($0, asked), now)
        }
        clockOffset = (offsets + (offsets.count.isMultiple(of: 2) ? [0] : [])).sorted()[offsets.count / 2]
    }

    func start(_ work: @escaping @Sendable () throws -> Void) -> BackupWork { BackupWork(work) { Thread.detachNewThread($0) } }

    func status() throws -> ClusterStatus {
        let asked: Int64 = Self.ownClock
        let status: ClusterStatus
        isRefused = false
        do { status = try gather(from: access.endpoint) } catch {
            var found: (node: String, status: ClusterStatus)?
            for node in [endpoint] + others.filter({ $0 != endpoint }) where found == nil && node != access.endpoint {
                found = (try? gather(from: node)).map { (node, $0) }
            }
            // The last status may have been that of a second cluster, which has ended since.
            for node in confirmed.keys.sorted() where found == nil && node != endpoint && !others.contains(node) {
                if let former = try? gather(from: node), confirmed[node]?.fits(ClusterIdentity(former)) == true { found = (node, former) }
            }
            guard let found else { throw error }
            access = access.at(found.node)
            status = found.status
        }
        isRefused = false
        try status.withMap.requireOneHistory()
        identity = ClusterIdentity(status)
        for node in status.nodes { names[node.client] = node.name }
        for node in status.nodes where node.status != nil && node.via == nil { confirmed[node.client] = identity }
        takeClocks(of: status, asked: asked)
        others = status.nodes.filter { $0.status != nil }.map(\.client) + status.nodes.filter { $0.status == nil }.map(\.client)
        // A cluster that was restored from this one may run at the advertised addresses.
        if access.routes.entry?.advertised == .otherNode { others = [] }
        return status
    }

    private func gather(from node: String) throws(ExitFailure) -> ClusterStatus {
        let status = try ClusterStatus.gather(from: access.at(node)) { if $0.isRefusalOfAccess { isRefused = true } }
        guard let identity else { return status }
        guard identity.name == status.cluster, node == endpoint || confirmed[node] != nil || identity.fits(ClusterIdentity(status)) else {
            throw .unavailable("\(node) leads to another cluster now, named \(status.cluster)")
        }
        return status
    }

    /// Tells the cluster until when a backup has all writes. That is only for its status, so a failure does not count.
    func noteBackup(until time: UInt64, in status: ClusterStatus) {
        for node in status.nodesThatDateBackups.prefix(2) {
            let words = ["SNAPSHOT", "SAVED", String(max(wallMilliseconds, time) - time)]
            if case .success? = try? ask(node.client, words, seconds: 2, meanwhile: {}) { return }
        }
    }

    func pause() { usleep(100_000) }

    func report(_ line: String) { printNow(line) }

    func ask(_ node: String, _ requests: RequestPipeline, seconds: Int, meanwhile: () throws -> Void, take: (Reply) throws -> Void) throws
        -> QueryError?
    {
        var requests: RequestPipeline = requests
        while true {
            if let time = silentAt[node], milliseconds < time + Self.silenceMilliseconds {
                return QueryError("it has not answered a moment ago")
            }
            let kept: NodeClient? = idle[node]?.popLast()
            var hasAnswered: Bool = kept != nil
            var waitingSince: Int64 = milliseconds
            do {
                let client: NodeClient = try kept ?? connect(to: node, seconds: min(seconds, 10))
                let refusal: QueryError? = try exchange(&requests, with: client, seconds: seconds, meanwhile: meanwhile) {
                    try take($0)
                    (hasAnswered, waitingSince) = (true, milliseconds)
                }
                // After a refusal, answers may still be due. The next request would take one of them for its own.
                if requests.inFlightCount == 0 { idle[node, default: []].append(client) }
                return refusal
            } catch let error as QueryError {
                if !error.isAnswer, milliseconds > waitingSince + 1_000 { silentAt[node] = milliseconds }
                // The node may have closed a connection that has worked, and all requests of a backup can be repeated.
                guard hasAnswered, error.kind != .silence else { return error }
                requests.rewind()
            }
        }
    }

    /// Returns the node's first refusal. Throws if the connection is of no more use.
    private func exchange(
        _ requests: inout RequestPipeline, with client: NodeClient, seconds: Int, meanwhile: () throws -> Void, take: (Reply) throws -> Void
    ) throws -> QueryError? {
        while !requests.isAnswered {
            for words in requests.takeRequestsToSend() { try client.request(words, timeoutSeconds: min(seconds, 30)) }
            let result: Result<Reply, QueryError> = try answer(of: client, seconds: seconds, meanwhile: meanwhile)
            // A connection from before the cluster got its password has not logged in.
            if case .failure(let error) = result, !error.isAnswer || error.code == .noauth { throw error }
            requests.recordAnswer()
            switch result {
            case .success(let reply): try take(reply)
            case .failure(let refusal): return refusal
            }
        }
        return nil
    }

    private func connect(to address: String, seconds: Int) throws(QueryError) -> NodeClient {
        guard let name = names[address] else { throw QueryError("no node of the cluster has the address \(address)") }
        let connection = try access.connect(to: name, at: Address(client: address), replyBytesMax: Self.replyBytesMax, seconds: seconds)
        try identity?.check(connection.status, at: address)
        connectionCount += 1
        return connection.client
    }

    private func answer(of client: NodeClient, seconds: Int, meanwhile: () throws -> Void) throws -> Result<Reply, QueryError> {
        let deadline: DispatchTime = .now() + .seconds(seconds)
        while true {
            let isLast: Bool = .now() >= deadline
            let result = Result<Reply, QueryError> { () throws(QueryError) in try client.answer(by: .now() + .seconds(1)) }
            guard case .failure(let error) = result, error.kind == .silence, !isLast else { return result }
            try meanwhile()
        }
    }
}
