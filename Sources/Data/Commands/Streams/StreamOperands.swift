import DecreeRESP
import DecreeRows

extension StreamID {
    static let invalidIDError = RequestError("ERR Invalid stream ID specified as stream command argument")

    /// `milliseconds[-sequence]`
    init(parsing text: some StringProtocol, defaultSequence: UInt64 = 0) throws(RequestError) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        let numbers = parts.prefix(2).compactMap { $0.utf8.allSatisfy { 48...57 ~= $0 } ? UInt64($0) : nil }
        guard numbers.count == parts.count, let milliseconds = numbers.first else { throw Self.invalidIDError }
        self.init(milliseconds, numbers.count == 2 ? numbers[1] : defaultSequence)
    }
}

extension CommandRequest {
    func streamID(_ index: Int) throws(RequestError) -> StreamID { try StreamID(parsing: arguments.text(index)) }
    func streamIDs(from first: Int) throws(RequestError) -> [StreamID] { try (first..<max(first, count)).map(streamID) }

    /// Parses `-`, `+`, an ID, or `(` and an excluded ID, as an inclusive bound. Returns nil if no ID lies beyond the excluded one.
    func streamBound(_ index: Int, isLower: Bool) throws(RequestError) -> StreamID? {
        let text = arguments.text(index)
        if text == "-" { return .zero }
        if text == "+" { return .last }
        let isExcluded = text.hasPrefix("(")
        let id = try StreamID(parsing: text.dropFirst(isExcluded ? 1 : 0), defaultSequence: isLower ? 0 : .max)
        return !isExcluded ? id : isLower ? id.next : id.previous
    }
}

extension OperandCoder {
    mutating func streamID(_ id: inout StreamID) {
        var milliseconds = id.milliseconds
        var sequence = id.sequence
        number(&milliseconds)
        number(&sequence)
        id = StreamID(milliseconds, sequence)
    }

    mutating func streamIDs(_ ids: inout [StreamID]) { list(&ids, .zero) { $0.streamID(&$1) } }

    /// Visits an optional count. Nil is encoded as -1.
    mutating func optionalCount(_ count: inout Int64?) {
        var value = count ?? -1
        number(&value)
        require(value >= -1, "a count")
        count = value < 0 ? nil : value
    }
}
