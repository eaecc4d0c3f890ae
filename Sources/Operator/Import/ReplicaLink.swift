import ClusterFile
import Foundation
import RESP
import Rows
import Synchronization

/// Receives a server's changes into a spool, on a thread of its own. It connects again after a break.
final class ReplicaLink: Sendable {
    struct Status {
        var replication: ImportState.Replication
        /// The offset in the spool that is reported to the server, so that its `INFO` and `WAIT` tell what the cluster has.
        var applied: Int = 0
        /// Why there is no connection.
        var trouble: String?
        /// The link has ended for good.
        var failure: ExitFailure?
    }

    let server: SourceServer
    let spool: ChangeSpool
    let status: Mutex<Status>
    /// `stream` is the connection that has brought the snapshot.
    init(_ server: SourceServer, _ replication: ImportState.Replication, spool: ChangeSpool, stream: ReplicationStream?) {
        (self.server, self.spool) = (server, spool)
        status = Mutex(Status(replication: replication))
        Thread.detachNewThread { [self] in run(stream) }
    }

    private func run(_ stream: ReplicationStream?) {
        var first: ReplicationStream? = stream
        while true {
            do {
                try receive(from: first.take() ?? resumed())
            } catch let failure as ExitFailure {
                return status.withLock { $0.failure = failure }
            } catch {
                status.withLock { $0.trouble = "\(error)" }
                Thread.sleep(forTimeInterval: 0.5)
            }
        }
    }

    private func resumed() throws -> ReplicationStream {
        let replication: ImportState.Replication = status.withLock { $0.replication }
        let (stream, answer) = try server.synchronize(id: replication.id, from: replication.offset + spool.end + 1)
        // A source that has restarted may be empty, so a new copy is the operator's decision.
        guard answer.first == "CONTINUE" else {
            throw ExitFailure.unavailable(
                "\(server.address) no longer has the changes that the import lacks: it has restarted, or its repl-backlog-size is too small. "
                    + "Begin anew with --flush, or keep what has come with --cut-over --without-source")
        }
        status.withLock { ($0.replication.id, $0.trouble) = (answer.count > 1 ? String(answer[1]) : replication.id, nil) }
        return stream
    }

    private func receive(from stream: ReplicationStream) throws {
        var heardAt: ContinuousClock.Instant = .now
        var told: (offset: Int, time: ContinuousClock.Instant) = (-1, .now)
        while heardAt.duration(to: .now) < .seconds(SourceServer.silenceSecondsMax) {
            let offset: Int = status.withLock { $0.replication.offset + $0.applied }
            if offset != told.offset || told.time.duration(to: .now) > .milliseconds(500) {
                stream.client.send(Reply.request(["REPLCONF", "ACK", String(offset)]))
                told = (offset, .now)
            }
            guard let bytes = try stream.bytes(within: .milliseconds(100)) else { continue }
            try spool.append(bytes)
            heardAt = .now
        }
        throw QueryError("it has fallen silent")
    }
}
