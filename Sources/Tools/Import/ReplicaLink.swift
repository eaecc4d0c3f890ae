import DecreeClient
import DecreeClusterFile
import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Foundation
import Synchronization

/// Receives a server's changes into a spool, on its own thread. After a disconnect it reconnects, if necessary to a promoted replica.
final class ReplicaLink: Sendable {
    struct Status {
        var server: SourceServer
        var replication: ImportState.Replication
        var replicas: [SourceServer] = []
        var disconnectReason: String?
        /// The error that ended the link permanently.
        var failure: ExitFailure?
    }

    let spool: ChangeSpool
    let status: Mutex<Status>

    var server: SourceServer { status.withLock { $0.server } }

    /// `stream` is the connection that delivered the snapshot.
    init(_ server: SourceServer, _ replication: ImportState.Replication, spool: ChangeSpool, stream: ReplicationStream?) {
        self.spool = spool
        status = Mutex(Status(server: server, replication: spool.originSinceFailover ?? replication))
        Thread.detachNewThread { [self] in run(stream) }
    }

    private func run(_ stream: ReplicationStream?) {
        var first = stream
        _ = Deadline(nil).wait(pollMilliseconds: 500) {
            do { while true { try receive(from: first.take() ?? resumeStream()) } } catch {
                status.withLock {
                    if let failure = error as? ExitFailure { $0.failure = failure } else { $0.disconnectReason = "\(error)" }
                }
                return error is ExitFailure
            }
        }
    }

    private func resumeStream() throws -> ReplicationStream {
        do { return try resumeStream(at: server) } catch {
            let known = status.withLock { $0 }
            guard let promoted = known.replicas.first(where: { $0.failoverOffset(of: known.replication.id) != nil }) else { throw error }
            // If the replica refuses, give up only if the source's error is final too: it may return with the missing changes.
            do { return try resumeStream(at: promoted) } catch let refusal {
                throw error is ExitFailure ? refusal : QueryError("\(error). \(refusal)")
            }
        }
    }

    private func resumeStream(at server: SourceServer) throws -> ReplicationStream {
        let replication = status.withLock { $0.replication }
        var next = replication.offset + spool.end + 1
        let advice: String =
            "Keep the changes received so far with --cut-over --without-source. If the source still has its data, you can \(ImportState.startOverAdvice)"
        if let offset = server.failoverOffset(of: replication.id), 0..<next ~= offset {
            guard hasNoChange(inLast: next - offset) else {
                throw ExitFailure.unavailable(
                    "\(server.address) has lost \(next - offset) bytes of changes in a failover, which the import had already received. \(advice)"
                )
            }
            next = offset
        }
        let (stream, answer) = try server.sendPSYNC(id: replication.id, from: next)
        // A source that restarted may be empty, so the operator has to decide about a new copy.
        guard answer.first == "CONTINUE" else {
            throw ExitFailure.unavailable(
                "\(server.address) no longer has the changes that the import lacks: it has restarted, or its repl-backlog-size is too small. "
                    + advice)
        }
        let id = answer.count > 1 ? String(answer[1]) : replication.id
        let origin = ImportState.Replication(id: id, offset: next - 1 - spool.end)
        if origin != replication { try spool.save(origin: origin) }
        status.withLock { status in
            status.server = server
            status.replication = origin
            status.disconnectReason = nil
        }
        return stream
    }

    /// Whether the last `byteCount` bytes of the spool contain no write. A former primary keeps sending pings and Sentinel messages, which
    /// its promoted replica never gets.
    private func hasNoChange(inLast byteCount: Int) -> Bool {
        var reader = CommandReader(name: "the source's stream", at: spool.end - byteCount, read: spool.bytes)
        while let commands = try? reader.next() {
            guard commands.allSatisfy({ ["PUBLISH", "SPUBLISH"].contains($0.words[0].uppercasedText) }) else { return false }
        }
        return reader.offset == spool.end
    }

    private func receive(from stream: ReplicationStream) throws {
        var heardAt: ContinuousClock.Instant = .now
        var acknowledgeAt: ContinuousClock.Instant = .now
        var askAt: ContinuousClock.Instant = .now
        while heardAt.duration(to: .now) < .seconds(SourceServer.silenceSecondsMax) {
            // Send acknowledgements, since the server drops a silent replica. Always send offset 0, so that `FAILOVER` never chooses the
            // import and `WAIT` never counts it.
            if acknowledgeAt <= .now {
                stream.client.send(Reply.request(["REPLCONF", "ACK", "0"]))
                acknowledgeAt = .now + .milliseconds(500)
            }
            if askAt <= .now {
                // Also keep recently listed replicas: a promoted one may leave the primary's list before this connection ends.
                if let replicas = try? server.replicas() {
                    status.withLock { status in
                        let former = status.replicas.filter { old in !replicas.contains { $0.address == old.address } }
                        status.replicas = replicas + former.prefix(4)
                    }
                }
                askAt = .now + .seconds(5)
            }
            guard let bytes = try stream.bytes(within: .milliseconds(100)) else { continue }
            try spool.append(bytes)
            heardAt = .now
        }
        throw QueryError("it has fallen silent")
    }
}
