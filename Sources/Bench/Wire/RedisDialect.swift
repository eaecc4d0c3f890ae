import RESP

/// RESP2, which Redis, Valkey and Decree speak.
package struct RedisDialect {
    let isReadOnly: Bool
    /// If above 0, each SET is followed by a `WAIT` for this many replicas. The two commands count as one operation.
    let waitFor: Int
    private let wait: [UInt8]

    package init(isReadOnly: Bool = false, waitFor: Int = 0) {
        self.isReadOnly = isReadOnly
        self.waitFor = waitFor
        wait = waitFor > 0 ? Reply.request(["WAIT", String(waitFor), "0"]) : []
    }

    /// Writes in place: `Reply.request` would allocate for each word.
    func write(_ request: Request, _ key: UnsafeBufferPointer<UInt8>, _ value: UnsafeBufferPointer<UInt8>, into queue: inout ByteQueue) {
        queue.append(text: request == .set ? "*3\r\n$3\r\nSET\r\n" : "*2\r\n$3\r\nGET\r\n")
        append(bulk: key, to: &queue)
        guard request == .set else { return }
        append(bulk: value, to: &queue)
        if waitFor > 0 { queue.append(wait) }
    }

    private func append(bulk bytes: UnsafeBufferPointer<UInt8>, to queue: inout ByteQueue) {
        queue.append(text: "$")
        queue.append(decimal: bytes.count)
        queue.append(text: "\r\n")
        queue.append(bytes)
        queue.append(text: "\r\n")
    }

    func reply(in bytes: UnsafeBufferPointer<UInt8>) throws(MalformedReply) -> (reply: Response, end: Int)? {
        guard let (line, end) = try ReplyLine.first(in: UnsafeRawBufferPointer(bytes)) else {
            // None of the expected replies has a longer first line.
            guard bytes.count < 65_536 else { throw MalformedReply(bytes) }
            return nil
        }
        switch line {
        case .simple: return (.done, end)
        case .null: return (.absent, end)
        case .integer(let number): return (.integer(Int(number)), end)
        case .bulk(let count): return bytes.count < end + count + 2 ? nil : (.value(end..<end + count), end + count + 2)
        case .array: throw MalformedReply(bytes)
        case .error(let text):
            let code = String(decoding: text.prefix { $0 != UInt8(ascii: " ") }.prefix(40), as: UTF8.self)
            return (.failure(Response.Failure(code: code, isIndefinite: code == "INDETERMINATE")), end)
        }
    }
}
