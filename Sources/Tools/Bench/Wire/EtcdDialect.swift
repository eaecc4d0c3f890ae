import DecreeRESP
import Foundation

/// etcd's HTTP/JSON gateway. Each request is a POST, and a connection handles one at a time.
package struct EtcdDialect {
    private let putRequestHead: [UInt8]
    private let rangeRequestHead: [UInt8]

    package init(_ host: String) {
        putRequestHead = Array(Self.requestHead("/v3/kv/put", host).utf8)
        rangeRequestHead = Array(Self.requestHead("/v3/kv/range", host).utf8)
    }

    /// The start of a request, up to the length of its body.
    static func requestHead(_ path: String, _ host: String) -> String {
        "POST \(path) HTTP/1.1\r\nHost: \(host)\r\nContent-Type: application/json\r\nContent-Length: "
    }

    /// Encodes a put or a range request. A read is linearizable, which is etcd's default.
    func write(_ request: Request, _ key: UnsafeBufferPointer<UInt8>, _ value: UnsafeBufferPointer<UInt8>, into queue: inout ByteQueue) {
        let valueLength = request == .set ? Self.valueField.utf8CodeUnitCount + Self.base64Length(value.count) : 0
        queue.append(request == .set ? putRequestHead : rangeRequestHead)
        queue.append(decimal: Self.jsonOverheadBytes + Self.base64Length(key.count) + valueLength)
        queue.append(text: "\r\n\r\n{\"key\":\"")
        Self.append(base64: key, to: &queue)
        if request == .set {
            queue.append(text: Self.valueField)
            Self.append(base64: value, to: &queue)
        }
        queue.append(text: "\"}")
    }

    /// The request for everything from the lowest of the keys to the highest.
    static func range(over keys: [String], isLocal: Bool) -> String {
        let bounds = [keys.min() ?? "", (keys.max() ?? "") + "\0"].map { Data($0.utf8).base64EncodedString() }
        return #"{"key":"\#(bounds[0])","range_end":"\#(bounds[1])","serializable":\#(isLocal)}"#
    }

    static func values(of keys: [String], in answer: [UInt8]) throws -> [[UInt8]?] {
        struct Pair: Decodable { let key, value: Data? }
        struct Answer: Decodable { let kvs: [Pair]? }
        let pairs = try JSONDecoder().decode(Answer.self, from: Data(answer)).kvs ?? []
        let values = Dictionary(pairs.map { ($0.key, Array($0.value ?? Data())) }) { first, _ in first }
        return keys.map { values[Data($0.utf8)] }
    }

    static func base64Length(_ count: Int) -> Int { (count + 2) / 3 * 4 }

    private static func append(base64 bytes: UnsafeBufferPointer<UInt8>, to queue: inout ByteQueue) {
        Data(buffer: bytes).base64EncodedData().withUnsafeBytes { queue.append($0.assumingMemoryBound(to: UInt8.self)) }
    }

    private static let valueField: StaticString = "\",\"value\":\""
    /// The length of `{"key":"` and `"}`.
    private static let jsonOverheadBytes = 10

    func reply(in bytes: UnsafeBufferPointer<UInt8>) throws(MalformedReply) -> (reply: Response, end: Int)? {
        guard let response = try HTTPResponse.read(bytes) else { return nil }
        let (status, body, end) = (response.status, response.body, response.end)
        guard status == 200 else { return (.failure(Self.failure(status, bytes, body)), end) }
        // The answer to a put, or to a range request that found no key.
        guard let value = Self.text(of: Self.valueName, in: bytes, body) else { return (.done, end) }
        return (.value(value), end)
    }

    /// Parses an error, whose outcome always counts as unknown. A timeout may hide a write, and other errors arrive too late to be certain.
    private static func failure(_ status: Int, _ bytes: UnsafeBufferPointer<UInt8>, _ body: Range<Int>) -> Response.Failure {
        let text = text(of: messageName, in: bytes, body).map { String(decoding: bytes[$0], as: UTF8.self) }
        let message = text?.split(separator: ":").last.map { $0.drop { $0 == " " } }
        return Response.Failure(code: message.map(String.init) ?? "HTTP \(status)", isIndefinite: true)
    }

    private static let valueName = Array("\"value\":\"".utf8)
    private static let messageName = Array("\"message\":\"".utf8)
    private static let quote = Array("\"".utf8)

    /// The position of a JSON field's text.
    private static func text(of name: [UInt8], in bytes: UnsafeBufferPointer<UInt8>, _ body: Range<Int>) -> Range<Int>? {
        guard let field = ByteSearch.first(name, in: bytes, from: body.lowerBound, to: body.upperBound) else { return nil }
        let end = ByteSearch.first(quote, in: bytes, from: field.upperBound, to: body.upperBound)
        return field.upperBound..<(end?.lowerBound ?? body.upperBound)
    }
}

/// The parts of a response, as positions in the received bytes.
struct HTTPResponse {
    let status: Int
    /// The whole body, or its first chunk.
    let body: Range<Int>
    var laterChunks: [Range<Int>] = []
    let end: Int

    private static let headBytesMax = 65_536

    /// Parses the first response in `bytes`. Returns nil while it is incomplete.
    static func read(_ bytes: UnsafeBufferPointer<UInt8>) throws(MalformedReply) -> HTTPResponse? {
        guard let head = ByteSearch.first(headEnd, in: bytes, from: 0, to: bytes.count) else {
            guard bytes.count < headBytesMax else { throw MalformedReply(bytes) }
            return nil
        }
        // HTTP/1.1 200 OK
        guard head.lowerBound >= 12, bytes[..<7].elementsEqual(version), let status = Decimal.value(bytes[9..<12]) else {
            throw MalformedReply(bytes)
        }
        if let field = ByteSearch.first(lengthField, in: bytes, from: 0, to: head.lowerBound) {
            let digits = bytes[field.upperBound..<head.lowerBound].prefix { $0 != UInt8(ascii: "\r") }
            guard let length = Decimal.value(digits), (0...bodyBytesMax).contains(length) else { throw MalformedReply(bytes) }
            let end = head.upperBound + length
            return bytes.count < end ? nil : HTTPResponse(status: status, body: head.upperBound..<end, end: end)
        }
        return try readChunked(bytes, from: head.upperBound, status)
    }

    /// Reads a chunked body with trailer fields.
    private static func readChunked(
        _ bytes: UnsafeBufferPointer<UInt8>, from start: Int, _ status: Int
    ) throws(MalformedReply) -> HTTPResponse? {
        var chunks: [Range<Int>] = []
        var offset = start
        while let line = ByteSearch.first(lineEnd, in: bytes, from: offset, to: bytes.count) {
            let digits = String(decoding: bytes[offset..<line.lowerBound], as: UTF8.self)
            guard let length = Int(digits, radix: 16), (0...bodyBytesMax).contains(length) else { throw MalformedReply(bytes) }
            if length == 0 {
                return trailerEnd(bytes, from: line.upperBound).map {
                    HTTPResponse(status: status, body: chunks.first ?? start..<start, laterChunks: Array(chunks.dropFirst()), end: $0)
                }
            }
            chunks.append(line.upperBound..<line.upperBound + length)
            offset = line.upperBound + length + lineEnd.count
            guard offset <= bytes.count else { return nil }
        }
        return nil
    }

    /// The offset just past the trailer fields that follow the last chunk.
    private static func trailerEnd(_ bytes: UnsafeBufferPointer<UInt8>, from start: Int) -> Int? {
        var offset = start
        while let line = ByteSearch.first(lineEnd, in: bytes, from: offset, to: bytes.count) {
            if line.lowerBound == offset { return line.upperBound }
            offset = line.upperBound
        }
        return nil
    }

    private static let version = Array("HTTP/1.".utf8)
    private static let lengthField = Array("\r\nContent-Length: ".utf8)
    private static let headEnd = Array("\r\n\r\n".utf8)
    private static let lineEnd = Array("\r\n".utf8)
    private static let bodyBytesMax = 1 << 30
}
