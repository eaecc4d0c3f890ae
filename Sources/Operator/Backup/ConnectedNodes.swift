import Foundation
import Node
import Paxos
import RESP
import Sharding

/// A running cluster as the source of a backup. It keeps its connections open.
final class ConnectedNodes: BackupSource {
    /// A page of a log has at least one entry, however long that is.
    private static let replyBytesMax: Int = 1 << 30

    private let access: NodeAccess
    /// Connections on which no answer is due.
    private var idle: [String: [NodeClient]] = [:]

    /// The nodes of the last status, for when the endpoint fails.
    private var others: [String] = []

    init(_ access: NodeAccess) { self.access = access }

    var milliseconds: Int64 { Int64(DispatchTime.now().uptimeNanoseconds / 1_000_000) }

    var wallMilliseconds: UInt64 { UInt64(Date().timeIntervalSince1970 * 1000) }

    func status() throws -> ClusterStatus {
        let status: ClusterStatus
        do { status = try ClusterStatus.gather(from: access) } catch {
            let found: ClusterStatus? = others.lazy.compactMap { [access] in try? ClusterStatus.gather(from: access.at($0)) }.first { _ in
                true
            }
            guard let found else { throw error }
            status = found
        }
        others = status.nodes.filter { $0.status != nil }.map(\.client) + status.nodes.filter { $0.status == nil }.map(\.client)
        return status
    }

    /// Tells the cluster until when a backup has all writes. That is only for its status, so a failure does not count.
    func noteBackup(until time: UInt64, in status: ClusterStatus) {
        guard let node = status.nodes.first(where: { $0.status?.supportedFeatureLevel ?? 0 >= FeatureLevel.third.rawValue }) else { return }
        _ = try? ask(node.client, ["SNAPSHOT", "SAVED", String(max(wallMilliseconds, time) - time)], seconds: 2, meanwhile: {})
    }

    func pause() { usleep(100_000) }

    func report(_ line: String) { printNow(line) }

    func ask(_ node: String, _ words: [String], seconds: Int, meanwhile: () throws -> Void) throws -> Result<Reply, QueryError> {
        let kept: NodeClient? = idle[node]?.popLast()
        do {
            let client: NodeClient = try kept ?? NodeClient(Address(client: node), access, replyBytesMax: Self.replyBytesMax)
            try client.request(["DECREE"] + words, timeoutSeconds: min(seconds, 30))
            let result: Result<Reply, QueryError> = try answer(of: client, seconds: seconds, meanwhile: meanwhile)
            if case .failure(let error) = result, !error.isAnswer { throw error }
            idle[node, default: []].append(client)
            return result
        } catch let error as QueryError {
            // The node may have closed an idle connection, and all requests of a backup can be repeated.
            return kept == nil || error.isSilence ? .failure(error) : try ask(node, words, seconds: seconds, meanwhile: meanwhile)
        }
    }

    private func answer(of client: NodeClient, seconds: Int, meanwhile: () throws -> Void) throws -> Result<Reply, QueryError> {
        let deadline: DispatchTime = .now() + .seconds(seconds)
        while true {
            let isLast: Bool = .now() >= deadline
            let result: Result<Reply, QueryError> = Result { () throws(QueryError) in try client.answer(by: .now() + .seconds(1)) }
            guard case .failure(let error) = result, error.isSilence, !isLast else { return result }
            try meanwhile()
        }
    }
}
