/// Thrown for bytes that are not valid RESP. The client gets the error and is disconnected, since the start of its next request is unknown.
package struct ProtocolError: Error, Hashable {
    package let text: String
}

/// The position of an argument, relative to the start of the buffer that backs its `Arguments`.
struct ArgumentSpan: Sendable {
    let start: UInt32
    let count: UInt32
}

/// Finds the arguments of one request in place. It remembers how far it has read, so that a request that arrives in many chunks is scanned
/// only once.
///
///     request = "*" count CRLF { "$" length CRLF bytes CRLF }   an array of bulk strings, or
///               words LF                                        an inline command
@usableFromInline package struct RequestScanner: Sendable {
    package enum Progress {
        /// The rest of the request has not arrived yet.
        case incomplete
        /// Nothing to answer: an empty line or an empty array.
        case empty
        case request
    }

    /// A request that exceeds one of these limits is a protocol error.
    package struct Limits: Hashable, Sendable {
        package var requestBytesMax: Int = 65 << 20
        package var argumentsMax: Int = 1 << 20
        package var inlineBytesMax: Int = 64 << 10

        package init() {}
    }

    private enum Stage {
        case start
        case inline
        case bulkHeader
        case bulk(length: Int)
        case complete
    }

    private let limits: Limits
    /// Whether the client is not authenticated yet. Its requests may then be only as large as authentication needs.
    package var isUnauthenticated = false
    private var stage = Stage.start
    private var missingBulkCount = 0
    /// How many bytes of an inline command were already searched for a line feed.
    private var searchedByteCount = 0
    /// An inline command's arguments without their quotes. `argumentSpans` then refers to these bytes.
    private var inlineBytes: [UInt8]?
    private var argumentSpans: [ArgumentSpan] = []
    /// The number of bytes parsed so far, from the request's first one. Once the request is complete, this is its length.
    package private(set) var position = 0

    private static let unauthenticatedArgumentsMax = 10
    private static let unauthenticatedBytesMax = 16_384

    package init(limits: Limits = Limits()) { self.limits = limits }

    /// Continues scanning a request. `bytes` must start at its first byte, and include everything that earlier calls were given.
    package mutating func scan(_ bytes: UnsafeRawBufferPointer) throws(ProtocolError) -> Progress {
        while true {
            switch stage {
            case .start:
                guard let first = bytes.first else { return .incomplete }
                guard first == UInt8(ascii: "*") else {
                    stage = .inline
                    continue
                }
                guard let count = try parseNumber(in: bytes, of: "multibulk", tooLong: "mbulk") else { return .incomplete }
                guard count <= (isUnauthenticated ? Self.unauthenticatedArgumentsMax : limits.argumentsMax) else {
                    throw ProtocolError(text: "invalid multibulk length")
                }
                if count <= 0 { return .empty }
                missingBulkCount = count
                stage = .bulkHeader
            case .inline:
                return try scanLine(bytes)
            case .bulkHeader:
                guard position < bytes.count else { return .incomplete }
                guard bytes[position] == UInt8(ascii: "$") else { throw Self.expectedBulkError(bytes[position]) }
                guard let length = try parseNumber(in: bytes, of: "bulk", tooLong: "bulk") else { return .incomplete }
                guard length >= 0, length <= (isUnauthenticated ? Self.unauthenticatedBytesMax : limits.requestBytesMax) else {
                    throw ProtocolError(text: "invalid bulk length")
                }
                guard position + length + 2 <= limits.requestBytesMax else {
                    throw ProtocolError(text: "request of more than \(limits.requestBytesMax) bytes")
                }
                stage = .bulk(length: length)
            case .bulk(let length):
                let end = position + length
                guard bytes.count >= end + 2 else { return .incomplete }
                guard bytes[end] == UInt8(ascii: "\r"), bytes[end + 1] == UInt8(ascii: "\n") else {
                    throw ProtocolError(text: "expected CRLF after a bulk string")
                }
                argumentSpans.append(ArgumentSpan(start: UInt32(position), count: UInt32(length)))
                position = end + 2
                missingBulkCount -= 1
                stage = missingBulkCount == 0 ? .complete : .bulkHeader
            case .complete: return .request
            }
        }
    }

    /// Calls `body` with the arguments of a complete request. `bytes` must be the bytes that were given to `scan`.
    @inlinable package func withArguments<Result>(in bytes: UnsafeRawBufferPointer, _ body: (Arguments) -> Result) -> Result {
        var result: Result?
        visitArguments(in: bytes) { result = body($0) }
        guard let result else { preconditionFailure("the arguments are visited once") }
        return result
    }

    /// The non-generic core of `withArguments`. A generic result would cost a type lookup per request.
    @usableFromInline func visitArguments(in bytes: UnsafeRawBufferPointer, _ body: (Arguments) -> Void) {
        if let inlineBytes { return inlineBytes.withUnsafeBytes { lendArguments(in: $0, to: body) } }
        return lendArguments(in: bytes, to: body)
    }

    @inline(__always) private func lendArguments(in bytes: UnsafeRawBufferPointer, to body: (Arguments) -> Void) {
        Arguments.withBorrowed(
            count: argumentSpans.count,
            {
                UnsafeRawBufferPointer(
                    start: bytes.baseAddress?.advanced(by: Int(argumentSpans[$0].start)), count: Int(argumentSpans[$0].count))
            }, to: body)
    }

    package mutating func reset() {
        stage = .start
        missingBulkCount = 0
        searchedByteCount = 0
        inlineBytes = nil
        position = 0
        argumentSpans.removeAll(keepingCapacity: argumentSpans.count <= 64)
    }

    /// Parses the count or length after the type byte at `position`, and consumes its CRLF. Returns nil if the line is incomplete.
    @inline(__always) private mutating func parseNumber(in bytes: UnsafeRawBufferPointer, of noun: String, tooLong: String)
        throws(ProtocolError)
        -> Int?
    {
        let digits = position + 1
        // Nearly all numbers are short and positive, and are parsed in one pass.
        var value = 0
        var end = digits
        let shortEnd = min(bytes.count - 2, digits + 8)
        while end < shortEnd, bytes[end] &- UInt8(ascii: "0") < 10, value > 0 || bytes[end] != UInt8(ascii: "0") {
            value = value &* 10 &+ Int(bytes[end] &- UInt8(ascii: "0"))
            end &+= 1
        }
        guard value > 0, bytes[end] == UInt8(ascii: "\r"), bytes[end + 1] == UInt8(ascii: "\n") else {
            return try parseNumberSlowPath(in: bytes, of: noun, tooLong: tooLong)
        }
        position = end + 2
        return value
    }

    private mutating func parseNumberSlowPath(in bytes: UnsafeRawBufferPointer, of noun: String, tooLong: String) throws(ProtocolError)
        -> Int?
    {
        let digits = position + 1
        // The longest valid number has 20 characters, so a much longer one without a CR is an error.
        let searchEnd = min(bytes.count, digits + 32)
        var end = digits
        while end < searchEnd, bytes[end] != UInt8(ascii: "\r") { end += 1 }
        if end == searchEnd {
            if end - digits == 32 { throw ProtocolError(text: "too big \(tooLong) count string") }
            return nil
        }
        guard end + 1 < bytes.count else { return nil }
        guard bytes[end + 1] == UInt8(ascii: "\n"),
            let value = Int64(digits: UnsafeRawBufferPointer(rebasing: bytes[digits..<end]))
        else { throw ProtocolError(text: "invalid \(noun) length") }
        position = end + 2
        return Int(value)
    }

    private mutating func scanLine(_ bytes: UnsafeRawBufferPointer) throws(ProtocolError) -> Progress {
        let searchEnd = min(bytes.count, limits.inlineBytesMax)
        var end = searchedByteCount
        while end < searchEnd, bytes[end] != UInt8(ascii: "\n") { end += 1 }
        searchedByteCount = end
        guard end < searchEnd else {
            if end == limits.inlineBytesMax { throw ProtocolError(text: "too big inline request") }
            return .incomplete
        }
        position = end + 1
        let hasReturn = end > 0 && bytes[end - 1] == UInt8(ascii: "\r")
        let line = UnsafeRawBufferPointer(rebasing: bytes[..<(hasReturn ? end - 1 : end)])
        guard let words = InlineWords(line) else { throw ProtocolError(text: "unbalanced quotes in request") }
        if words.argumentSpans.isEmpty { return .empty }
        inlineBytes = words.bytes
        argumentSpans = words.argumentSpans
        stage = .complete
        return .request
    }

    private static func expectedBulkError(_ byte: UInt8) -> ProtocolError {
        ProtocolError(text: "expected '$', got '\(Character(UnicodeScalar(byte)))'")
    }
}
