import DecreeClient
import DecreeClusterFile
import DecreeRESP
import DecreeSharding
import DecreeStatus
import Foundation

/// A running cluster as the source of a backup. It keeps its connections open.
final class ConnectedNodes: BackupSource {
    /// The limit on a reply. It is large, because a log page holds at least one entry, however long that entry is.
    private static let replyBytesMax: Int = 1 << 30

    /// How long a node is skipped after a timeout. A hung node would otherwise cost one timeout for each shard.
    private static let skipAfterTimeoutMilliseconds: Int64 = 10_000

    /// How long a backup waits for nodes that open no further replica.
    private static let openingStallMilliseconds: Int64 = 10_000

    /// The address that the operator gave.
    private let endpoint: String
    /// The credentials, with the endpoint set to the node that returned the last status.
    private var access: NodeAccess
    /// When a request to each node last timed out.
    private var timedOutAt: [String: Int64] = [:]
    private var idleConnections: [String: [NodeClient]] = [:]
    private(set) var connectionCount: Int = 0

    /// The nodes in the last status, as fallbacks if the endpoint fails.
    private var fallbackAddresses: [String] = []
    /// The cluster identity last seen at each address. A new identity, as after a restore, is accepted only from these addresses and from
    /// the endpoint.
    private var identityByAddress: [String: ClusterIdentity] = [:]
    /// The cluster's identity in the last status. Each new connection must lead to this cluster.
    private var identity: ClusterIdentity?

    /// The node name that a status last showed for each address.
    private var nodeNameByAddress: [String: String] = [:]

    private var clockOffsetMilliseconds: Int64 = 0

    /// Whether the last attempt to get a status failed because a node refused the certificate or the login.
    private(set) var isAccessDenied: Bool = false

    init(_ access: NodeAccess) { (self.access, endpoint) = (access, access.endpoint) }

    func setCredentials(_ next: NodeAccess) {
        access = next.at(access.endpoint)
        idleConnections = [:]
    }

    var milliseconds: Int64 { Int64(DispatchTime.now().uptimeNanoseconds / 1_000_000) }

    /// The time by the nodes' clocks, which stamp the entries.
    var wallMilliseconds: UInt64 { UInt64(clamping: Self.localWallMilliseconds + clockOffsetMilliseconds) }

    private static var localWallMilliseconds: Int64 { Int64(Date().timeIntervalSince1970 * 1000) }

    /// Sets `clockOffsetMilliseconds` to the median of the nodes' clock offsets, so that one wrong clock is outvoted. A node's offset
    /// counts as 0 if its reported time lies between `asked` and now.
    private func updateClockOffset(of status: ClusterStatus, asked: Int64) {
        let now = Self.localWallMilliseconds
        let offsets: [Int64] = status.nodes.compactMap { $0.status?.clockMilliseconds }.map { Int64(clamping: $0) }.map {
            $0 - min(max($0, asked), now)
        }
        clockOffsetMilliseconds = (offsets + (offsets.count.isMultiple(of: 2) ? [0] : [])).sorted()[offsets.count / 2]
    }

    func start(_ work: @escaping @Sendable () throws -> Void) -> BackgroundBackupTask {
        BackgroundBackupTask(work) { Thread.detachNewThread($0) }
    }

    /// The first call waits while a node that has just started gets on with opening its replicas, since it has no table to offer before.
    func status() throws -> ClusterStatus {
        guard identity == nil else { return try currentStatus() }
        var fewestUnopened = Int.max
        var progressedAt = milliseconds
        while true {
            let status = try currentStatus()
            let unopened = status.nodes.reduce(0) { $0 + ($1.status?.start?.unopenedCount ?? 0) }
            if unopened < fewestUnopened { (fewestUnopened, progressedAt) = (unopened, milliseconds) }
            guard unopened > 0, milliseconds < progressedAt + Self.openingStallMilliseconds else { return status }
            pause()
        }
    }

    private func currentStatus() throws -> ClusterStatus {
        let asked = Self.localWallMilliseconds
        let status: ClusterStatus
        isAccessDenied = false
        do { status = try gather(from: access.endpoint) } catch {
            var found: (node: String, status: ClusterStatus)?
            for node in [endpoint] + fallbackAddresses.filter({ $0 != endpoint }) where found == nil && node != access.endpoint {
                found = (try? gather(from: node)).map { (node, $0) }
            }
            // Try addresses from earlier statuses too: the last status may have come from a second cluster, which has since stopped.
            for node in identityByAddress.keys.sorted() where found == nil && node != endpoint && !fallbackAddresses.contains(node) {
                if let former = try? gather(from: node), identityByAddress[node]?.mayBeSameCluster(as: ClusterIdentity(former)) == true {
                    found = (node, former)
                }
            }
            guard let found else { throw error }
            access = access.at(found.node)
            status = found.status
        }
        isAccessDenied = false
        try status.includingMapAsShard.requireSingleCluster()
        identity = ClusterIdentity(status)
        for node in status.nodes { nodeNameByAddress[node.client] = node.name }
        for node in status.nodes where node.status != nil && node.via == nil { identityByAddress[node.client] = identity }
        updateClockOffset(of: status, asked: asked)
        fallbackAddresses = status.nodes.filter { $0.status != nil }.map(\.client) + status.nodes.filter { $0.status == nil }.map(\.client)
        // Use no fallbacks if the endpoint's advertised address leads to another node, which may belong to a restored copy of the cluster.
        if access.routes.entry?.advertised == .otherNode { fallbackAddresses = [] }
        return status
    }

    private func gather(from node: String) throws(ExitFailure) -> ClusterStatus {
        // Releases are checked only at the first contact, so that an old node that starts later does not end a continuous backup.
        let status = try ClusterStatus.gather(from: access.at(node), allowsOldReleases: identity != nil) {
            if $0.isAccessDenied { isAccessDenied = true }
        }
        guard let identity else { return status }
        guard identity.name == status.cluster,
            node == endpoint || identityByAddress[node] != nil || identity.mayBeSameCluster(as: ClusterIdentity(status))
        else {
            throw .unavailable("\(node) leads to another cluster now, named \(status.cluster)")
        }
        return status
    }

    /// Tells the cluster up to what time a backup has all writes. Only the status uses this, so failures are ignored.
    func reportBackupTime(until time: UInt64, in status: ClusterStatus) {
        for node in status.backupClockCandidates.prefix(2) {
            let words = ["SNAPSHOT", "SAVED", String(max(wallMilliseconds, time) - time)]
            if case .success? = try? ask(node.client, words, seconds: 2, meanwhile: {}) { return }
        }
    }

    func pause() { usleep(100_000) }

    func report(_ line: String) { printNow(line) }

    func ask(_ node: String, _ requests: RequestPipeline, seconds: Int, meanwhile: () throws -> Void, take: (Reply) throws -> Void) throws
        -> QueryError?
    {
        var requests = requests
        while true {
            if let time = timedOutAt[node], milliseconds < time + Self.skipAfterTimeoutMilliseconds {
                return QueryError("it has not answered a moment ago")
            }
            let kept = idleConnections[node]?.popLast()
            var hasAnswered = kept != nil
            var waitingSince = milliseconds
            do {
                let client = try kept ?? connect(to: node, seconds: min(seconds, 10))
                let refusal: QueryError? = try exchange(&requests, with: client, seconds: seconds, meanwhile: meanwhile) {
                    try take($0)
                    (hasAnswered, waitingSince) = (true, milliseconds)
                }
                // Reuse the connection only if no replies are outstanding, since the next request would read them as its own.
                if requests.inFlightCount == 0 { idleConnections[node, default: []].append(client) }
                return refusal
            } catch let error as QueryError {
                if !error.serverReplied, milliseconds > waitingSince + 1_000 { timedOutAt[node] = milliseconds }
                // Retry: the node may have closed a working connection, and all of a backup's requests can be repeated.
                guard hasAnswered, error.kind != .timeout else { return error }
                requests.rewind()
            }
        }
    }

    /// Sends the requests on `client`, and returns the first error reply, if any. Throws if the connection is no longer usable.
    private func exchange(
        _ requests: inout RequestPipeline, with client: NodeClient, seconds: Int, meanwhile: () throws -> Void, take: (Reply) throws -> Void
    ) throws -> QueryError? {
        while !requests.isAnswered {
            for words in requests.takeRequestsToSend() { try client.request(words, timeoutSeconds: min(seconds, 30)) }
            let result = try answer(of: client, seconds: seconds, meanwhile: meanwhile)
            // Treat `NOAUTH` as a broken connection too: a connection opened before the cluster got its password has not logged in.
            if case .failure(let error) = result, !error.serverReplied || error.code == .noauth { throw error }
            requests.recordAnswer()
            switch result {
            case .success(let reply): try take(reply)
            case .failure(let refusal): return refusal
            }
        }
        return nil
    }

    private func connect(to address: String, seconds: Int) throws(QueryError) -> NodeClient {
        guard let name = nodeNameByAddress[address] else { throw QueryError("no node of the cluster has the address \(address)") }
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
            guard case .failure(let error) = result, error.kind == .timeout, !isLast else { return result }
            try meanwhile()
        }
    }
}
