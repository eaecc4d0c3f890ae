import DecreeRESP
import DecreeRows

extension Score {
    /// Parses a score. Returns nil for NaN, and for text that is not a number.
    init?(text: String) {
        // Swift parses what C does, except for a plus sign before an infinity.
        guard let number = Double(text) ?? (text.hasPrefix("+") ? Double(text.dropFirst()) : nil), !number.isNaN else { return nil }
        self.init(number)
    }

    /// Parses a score from a value in an outcome.
    init?(answered text: Bytes?) { self.init(text: String(decoding: text ?? [], as: UTF8.self)) }
}

extension CommandRequest {
    func score(_ index: Int, else error: String = CommandFailure.notADecimal.errorText) throws(RequestError) -> Score {
        // Fast path for integer scores, which avoids a `String`. Zero is excluded, since an integer can't represent -0.
        if let whole = arguments.integer(index), whole != 0 { return Score(Double(whole)) }
        guard let score = Score(text: arguments.text(index)) else { throw RequestError(error) }
        return score
    }
}

extension OperandCoder {
    mutating func score(_ score: inout Score) {
        var bits = score.operand
        number(&bits)
        score = Score(operand: bits)
    }
}

extension Reply {
    static func score(_ text: Bytes?) -> Reply { text.map { .decimal(String(decoding: $0, as: UTF8.self)) } ?? .null }

    /// `values` has members and scores, alternating.
    static func membersAndScores(_ values: [Bytes?]) -> [Reply] {
        values.indices.dropLast(values.count % 2).map { $0.isMultiple(of: 2) ? .string(values[$0]) : .score(values[$0]) }
    }
}

/// `scored` and `withoutScores` expect an outcome of alternating members and scores.
extension ReplyForm {
    static let score: ReplyForm = .value { .score($0) }
    static let scored: ReplyForm = .values { $0.count.isMultiple(of: 2) ? .scoredMembers($0) : nil }
    static let withoutScores: ReplyForm = .values { .strings($0.firstOfEachPair) }
}
