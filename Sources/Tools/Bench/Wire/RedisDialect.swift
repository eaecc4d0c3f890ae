import DecreeRESP

/// RESP2, which Redis, Valkey, Kvrocks and Decree speak.
package struct RedisDialect {
    let isReadOnly: Bool

    let login: [String]?

    package init(isReadOnly: Bool = false, login: [String]? = nil) {
        self.isReadOnly = isReadOnly
        self.login = login
    }

    /// Encodes a SET or GET directly into the queue, since `Reply.request` would allocate for each word.
    func write(_ request: Request, _ key: UnsafeBufferPointer<UInt8>, _ value: UnsafeBufferPointer<UInt8>, into queue: inout ByteQueue) {
        queue.append(text: request == .set ? "*3\r\n$3\r\nSET\r\n" : "*2\r\n$3\r\nGET\r\n")
        queue.append(bulk: key)
        if request == .set { queue.append(bulk: value) }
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
        case .array(let count): return try array(of: count, in: bytes, from: end)
        case .error(let text):
            let code = String(decoding: text.prefix { $0 != UInt8(ascii: " ") }.prefix(40), as: UTF8.self)
            return (.failure(Response.Failure(code: code, isIndefinite: code == "INDETERMINATE")), end)
        }
    }

    /// Parses an array reply. No expected reply has a nested array, and refusing one also bounds the recursion.
    private func array(
        of count: Int, in bytes: UnsafeBufferPointer<UInt8>, from start: Int
    ) throws(MalformedReply) -> (reply: Response, end: Int)? {
        var end = start
        var strings = 0
        var lastIntegers: (Int?, Int?) = (nil, nil)
        for _ in 0..<count {
            let rest = UnsafeBufferPointer<UInt8>(rebasing: bytes[end...])
            guard rest.first != UInt8(ascii: "*") else { throw MalformedReply(rest) }
            guard let (element, length) = try reply(in: rest) else { return nil }
            if case .value = element { strings += 1 }
            if case .integer(let number) = element { lastIntegers = (lastIntegers.1, number) }
            end += length
        }
        if count == 2, case (let first?, let second?) = lastIntegers { return (.pair(first, second), end) }
        return (strings == count ? .strings(count) : .failure(.wrongReply), end)
    }
}

extension ByteQueue {
    /// Appends `bytes` and `suffix` as one RESP bulk string.
    mutating func append(bulk bytes: UnsafeBufferPointer<UInt8>, suffix: [UInt8] = []) {
        append(text: "$")
        append(decimal: bytes.count + suffix.count)
        append(text: "\r\n")
        append(bytes)
        if !suffix.isEmpty { append(suffix) }
        append(text: "\r\n")
    }
}
