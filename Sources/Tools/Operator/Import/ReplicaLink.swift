import ClusterFile
import Foundation
import RESP
import Rows
import Synchronization

/// Receives a server's changes into a spool, on a thread of its own. It connects again after a break.
final class ReplicaLink: Sendable {
    struct Status {
        var replication: ImportState.Replication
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
        self.server = server
        self.spool = spool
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
                    + "Keep what has come with --cut-over --without-source. If the source still has its data, you can \(ImportState.beginAnew)"
            )
        }
        status.withLock { ($0.replication.id, $0.trouble) = (answer.count > 1 ? String(answer[1]) : replication.id, nil) }
        return stream
    }

    private func receive(from stream: ReplicationStream) throws {
        var heardAt: ContinuousClock.Instant = .now
        var acknowledgeAt: ContinuousClock.Instant = .now
        while heardAt.duration(to: .now) < .seconds(SourceServer.silenceSecondsMax) {
            // The server drops a silent replica. But an import can't take over, so it acknowledges no change: `FAILOVER` would choose
            // it, and `WAIT` would count it.
            if acknowledgeAt <= .now {
                stream.client.send(Reply.request(["REPLCONF", "ACK", "0"]))
                acknowledgeAt = .now + .milliseconds(500)
            }
            guard let bytes = try stream.bytes(within: .milliseconds(100)) else { continue }
            try spool.append(bytes)
            heardAt = .now
        }
        throw QueryError("it has fallen silent")
    }
}
