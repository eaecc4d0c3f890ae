import KeyValue
import Replica
import Routing
import Sharding

/// Commands on parts of values, and on two keys.
extension CommandParser {
    func getRange(_ arguments: Arguments) throws(RequestError) -> Action {
        let key = try key(arguments, 1)
        return query(.range(key: key, ValueRange(from: try arguments.number(at: 2), through: try arguments.number(at: 3))), .text)
    }

    func setRange(_ arguments: Arguments) throws(RequestError) -> Action {
        let key = try key(arguments, 1)
        let offset = try arguments.number(at: 2)
        guard offset >= 0 else { throw RequestError("ERR offset is out of range") }
        let value = try value(arguments, 3)
        // Without anything to write, Redis returns the length, and does not create the key.
        guard !value.isEmpty else { return .query(.command(.query(.length(key: key))), .integer) }
        guard let offset = UInt32(exactly: offset), Int(offset) + value.count <= settings.valueBytesMax else {
            throw .valueTooLarge
        }
        return .mutation(.setRange(key: key, offset: offset, value: value), .integer)
    }

    func incrementDecimal(_ arguments: Arguments) throws(RequestError) -> Action {
        let key = try key(arguments, 1)
        let amount = arguments.copy(2)
        guard DecimalNumber(text: amount) != nil else { throw RequestError(CommandFailure.notADecimal.errorText) }
        let bound = UInt32(clamping: settings.valueBytesMax)
        return .mutation(.incrementDecimal(key: key, by: amount, resultBytesMax: bound), .value)
    }

    /// `LCS key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]`
    func commonSubsequence(_ arguments: Arguments) throws(RequestError) -> Action {
        var (isLength, isMatches, withLengths) = (false, false, false)
        var lengthMin: Int64 = 0
        var index = 3
        while index < arguments.count {
            if arguments.isWord(index, "LEN") {
                isLength = true
            } else if arguments.isWord(index, "IDX") {
                isMatches = true
            } else if arguments.isWord(index, "WITHMATCHLEN") {
                withLengths = true
            } else if arguments.isWord(index, "MINMATCHLEN"), index + 1 < arguments.count {
                index += 1
                lengthMin = try arguments.number(at: index)
            } else {
                throw .syntax
            }
            index += 1
        }
        guard !isLength || !isMatches else { throw RequestError("ERR If you want both the length and indexes, please just use IDX.") }
        let (key, other) = (try key(arguments, 1), try key(arguments, 2))
        if isMatches {
            return query(
                .commonSubsequence(key: key, other: other, answer: .matches(lengthMin: lengthMin)), .matches(withLengths: withLengths))
        }
        return query(.commonSubsequence(key: key, other: other, answer: isLength ? .length : .text), isLength ? .integer : .text)
    }

    /// `COPY source destination [DB database] [REPLACE]`
    func copy(_ arguments: Arguments) throws(RequestError) -> Action {
        var (replaces, target) = (false, arguments)
        var index = 3
        while index < arguments.count {
            if arguments.isWord(index, "REPLACE") {
                replaces = true
            } else if arguments.isWord(index, "DB"), index + 1 < arguments.count {
                index += 1
                guard let database = Database(try arguments.number(at: index)) else { throw .noDatabase }
                target.database = database
            } else {
                throw .syntax
            }
            index += 1
        }
        let (key, destination) = (try key(arguments, 1), try key(target, 2))
        guard key != destination else { throw RequestError("ERR source and destination objects are the same") }
        return .mutation(.copy(key: key, destination: destination, replaces: replaces), .setFlag)
    }

    func rename(_ arguments: Arguments, replaces: Bool, _ form: OutcomeForm) throws(RequestError) -> Action {
        .mutation(.rename(key: try key(arguments, 1), destination: try key(arguments, 2), replaces: replaces), form)
    }

    func objectEncoding(_ arguments: Arguments, _ bounds: EncodingBounds = EncodingBounds()) throws(RequestError) -> Action {
        act(.encoding, try key(arguments, 2), numbers: bounds.numbers, .encoding)
    }
}

/// The encoding that Redis chooses for a string when it is set.
enum ValueEncoding: String {
    case integer = "int"
    case embedded = "embstr"
    case raw = "raw"

    static let embeddedBytesMax = 44

    init(_ value: [UInt8]) {
        if value.withUnsafeBytes({ Int64(digits: $0) }) != nil {
            self = .integer
        } else {
            self = value.count <= Self.embeddedBytesMax ? .embedded : .raw
        }
    }
}
