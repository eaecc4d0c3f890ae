import DecreeClient
import DecreeRows
import Foundation
import Synchronization

/// What a server sends after `PSYNC`.
final class ReplicationStream: Sendable {
    let client: NodeClient
    /// Bytes that were received after the last line or the snapshot, and are not consumed yet.
    private let pending = Mutex<Bytes>([])

    init(_ client: NodeClient) { self.client = client }

    /// The next received bytes. Nil if none arrive in time.
    func bytes(within time: DispatchTimeInterval) throws(QueryError) -> Bytes? {
        let early = pending.withLock { exchange(&$0, with: []) }
        return early.isEmpty ? try client.receive(by: .now() + time) : early
    }

    private func bytes() throws(QueryError) -> Bytes {
        guard let bytes = try bytes(within: .seconds(SourceServer.silenceSecondsMax)) else { throw QueryError("it has fallen silent") }
        return bytes
    }

    /// Reads the next line that is not empty.
    func line() throws(QueryError) -> String {
        var line: Bytes = []
        var rest: ArraySlice<UInt8> = []
        defer { pending.withLock { $0 = Bytes(rest) } }
        while line.count < 1024 {
            if rest.isEmpty { rest = try bytes()[...] }
            guard let byte = rest.popFirst(), byte != UInt8(ascii: "\r") else { continue }
            if byte != UInt8(ascii: "\n") { line.append(byte) } else if !line.isEmpty { break }
        }
        return String(decoding: line, as: UTF8.self)
    }

    /// Passes the snapshot's bytes to `take`. A snapshot is preceded by its length, or with diskless replication ends with a delimiter.
    func readSnapshot(_ take: (Bytes) throws -> Void) throws {
        let header = try line()
        if header.hasPrefix("$EOF:") {
            let mark = Bytes(header.utf8.dropFirst(5))
            var held: Bytes = []
            repeat {
                held += try bytes()
                try take(Bytes(held.dropLast(mark.count)))
                held = Bytes(held.suffix(mark.count))
            } while held != mark
            return
        }
        guard header.hasPrefix("$"), var left = Int(header.dropFirst()), left >= 0 else { throw QueryError("it answers '\(header)'") }
        while left > 0 {
            let bytes = try bytes()
            try take(Bytes(bytes.prefix(left)))
            pending.withLock { $0 = Bytes(bytes.dropFirst(left)) }
            left -= min(left, bytes.count)
        }
    }
}
