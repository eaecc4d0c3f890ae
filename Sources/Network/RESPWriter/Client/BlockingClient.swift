package import DecreeRESP

/// A connection whose calls block the thread. Each stream sets its own timeout.
package protocol BlockingStream {
    func send(_ bytes: [UInt8]) throws(ClientFailure)
    /// Waits for at least one byte.
    func receive() throws(ClientFailure) -> [UInt8]
}

/// Why a client's call failed. A request that was sent before the failure may still have taken effect.
package enum ClientFailure: Error, Hashable {
    case timedOut
    case closed
    case failed(String)
    case malformed(MalformedReply)
    case tooLarge
}

/// The RESP client of the operator's commands, the benchmarks and the cluster tests. One thread at a time may use it.
package final class BlockingClient<Stream: BlockingStream> {
    package var stream: Stream
    private var reader: ReplyReader

    package init(_ stream: Stream, replyBytesMax: Int = 1 << 32) {
        self.stream = stream
        reader = ReplyReader(bulkBytesMax: replyBytesMax)
    }

    /// Reads the next reply. An error reply is returned, not thrown. After a timeout, the next call continues with the same reply.
    package func reply() throws(ClientFailure) -> Reply {
        try wait { () throws(MalformedReply) -> Reply? in try reader.next() }
    }

    /// Reads a reply in place. `parse` returns its result and the reply's length, or nil while the reply is incomplete.
    package func reply<Answer>(
        _ parse: (UnsafeBufferPointer<UInt8>) throws(MalformedReply) -> (Answer, end: Int)?
    ) throws(ClientFailure) -> Answer {
        try wait { () throws(MalformedReply) -> Answer? in try reader.next(parse) }
    }

    private func wait<Answer>(for next: () throws(MalformedReply) -> Answer?) throws(ClientFailure) -> Answer {
        while true {
            do throws(MalformedReply) {
                if let answer = try next() { return answer }
            } catch {
                throw .malformed(error)
            }
            guard reader.unparsedByteCount <= reader.bulkBytesMax else { throw .tooLarge }
            let bytes = try stream.receive()
            bytes.withUnsafeBytes { reader.append($0) }
        }
    }
}
