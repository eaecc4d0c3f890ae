import DecreeRESP
package import DecreeRows

/// Sets the value of a key if a condition holds.
///
/// The rarely used options are stored out of line, so that a plain `SET` is cheap to copy.
package struct SetString: WriteOperation {
    package enum Condition: Hashable, Sendable {
        case always
        /// Redis `NX`.
        case ifAbsent
        /// Redis `XX`.
        case ifPresent
        /// Valkey `IFEQ`.
        case ifEqual(Bytes)
    }

    private struct Options: Equatable {
        var condition: Condition = .always
        var returnsPrevious: Bool = false
        var timeToLive: TimeToLive?
        /// Whether `KEEPTTL` also applies if the key was a collection. Release 0.2.0 drops that TTL, so this needs feature level 3.
        var keepsCollectionTTL: Bool = false
    }

    private indirect enum Box: Equatable { case options(Options) }

    package var key: Key
    package var value: Bytes
    /// The options, stored on the heap; nil if all of them have their defaults.
    private var box: Box?

    package init(
        key: Key = [], value: Bytes = [], condition: Condition = .always, returnsPrevious: Bool = false, timeToLive: TimeToLive? = nil
    ) {
        self.key = key
        self.value = value
        if case .always = condition, !returnsPrevious, timeToLive == nil { return }
        options = Options(condition: condition, returnsPrevious: returnsPrevious, timeToLive: timeToLive)
    }

    private var options: Options {
        get { if case .options(let options)? = box { options } else { Options() } }
        set { if newValue != options { box = newValue == Options() ? nil : .options(newValue) } }
    }

    package var condition: Condition { options.condition }
    package var returnsPrevious: Bool { options.returnsPrevious }
    /// The key's new TTL. Nil has the same effect as `unlimited`, but gives a shorter log entry that needs no timestamp.
    package var timeToLive: TimeToLive? { options.timeToLive }

    /// A copy of this write in which `KEEPTTL` also keeps a collection's TTL, as it does from feature level 3 on. Nil without `KEEPTTL`.
    package var keepingCollectionTTL: SetString? {
        guard timeToLive == .unchanged else { return nil }
        var set = self
        set.options.keepsCollectionTTL = true
        return set
    }

    package static let commands: [DataCommand] = [
        DataCommand(
            "set", arity: -3, .slowWrite, keys: .one(.readWrite, .access, .update, .variable), .string, since: "1.0.0",
            "Sets the value of a key. The key is created if it doesn't exist.", parse: { try parse($0) }),
        DataCommand(
            "setnx", arity: 3, .fastWrite, keys: .one(.overwrite, .insert), .string, since: "1.0.0",
            "Sets the value of a key only when the key doesn't exist."
        ) { .write(SetString(key: try $0.key(1), value: try $0.value(2), condition: .ifAbsent), .oneOrZero) },
        DataCommand(
            "getset", arity: 3, .fastWrite, keys: .readsAndUpdates, .string, since: "1.0.0",
            "Returns the previous value of a key after setting it to a new value."
        ) { .write(SetString(key: try $0.key(1), value: try $0.value(2), returnsPrevious: true), previousValueForm) },
        setWithTTLCommand("setex", .seconds, since: "2.0.0", "Sets the value of a key, which expires after so many seconds."),
        setWithTTLCommand("psetex", .milliseconds, since: "2.6.0", "Sets the value of a key, which expires after so many milliseconds."),
    ]

    /// `SETEX key seconds value`
    private static func setWithTTLCommand(_ name: String, _ unit: TimeUnit, since: String, _ summary: String) -> DataCommand {
        DataCommand(name, arity: 4, .slowWrite, keys: .one(.overwrite, .update), .string, since: since, summary) {
            let timeToLive = try $0.positiveTimeToLive(2, unit)
            return .write(SetString(key: try $0.key(1), value: try $0.value(3), timeToLive: timeToLive), .okOrNull)
        }
    }

    /// `SET key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] [GET]`
    /// `[EX seconds | PX milliseconds | EXAT seconds | PXAT milliseconds | KEEPTTL]`
    private static func parse(_ request: CommandRequest) throws(RequestError) -> ParsedCommand {
        var comparison: ValueComparison?
        let options = request.count == 3 ? Options() : try options(of: request, &comparison)
        var set = SetString(key: try request.key(1), value: try request.value(2))
        if let comparison {
            guard options.condition == .always else { throw .syntax }
            let compared = CompareAndSet(
                key: set.key, value: set.value, comparison: comparison, returnsPrevious: options.returnsPrevious,
                timeToLive: options.timeToLive ?? .unlimited)
            return .write(compared, options.returnsPrevious ? previousValueForm : .okOrNull)
        }
        set.options = options
        return .write(set, options.returnsPrevious ? previousValueForm : .okOrNull)
    }

    private static func options(of request: CommandRequest, _ comparison: inout ValueComparison?) throws(RequestError) -> Options {
        var options = Options()
        var arguments = request.options(from: 3)
        while arguments.hasMore {
            if arguments.take("GET") {
                options.returnsPrevious = true
            } else if let timeToLive = arguments.take("KEEPTTL") ? .unchanged : try arguments.timeToLive() {
                guard options.timeToLive == nil else { throw .syntax }
                options.timeToLive = timeToLive
            } else if let condition = try Condition(&arguments) {
                // The same condition may be repeated.
                guard options.condition == .always || options.condition == condition else { throw .syntax }
                options.condition = condition
            } else {
                guard let next = try ValueComparison(parsing: &arguments), next.kind == comparison?.kind ?? next.kind else { throw .syntax }
                comparison = next
            }
        }
        return options
    }

    private static let previousValueForm = ReplyForm { if case .set(_, let previous) = $0 { .string(previous) } else { nil } }

    package static let kindWithTTL: UInt8 = 19

    package var code: OperationCode {
        box == nil || timeToLive == nil
            ? .kind(1, level: 1) : .kind(Self.kindWithTTL, level: options.keepsCollectionTTL ? 3 : 2, hasTime: true)
    }
    package var isBatchable: Bool { !returnsPrevious }
    package var variants: [SetString] { [SetString(), SetString(timeToLive: .unlimited)] }
    package var inlineKey: Key? { key }

    // A plain `SET` is so frequent that the next three members bypass `OperandCoder` for it. It encodes only zero flags and its value.
    package var typeErased: AnyWrite {
        AnyWrite(self, box == nil ? OperandSummary(keys: .one(key), byteCount: key.count + value.count + 11, hasTTL: false) : summary)
    }

    package func writeRest(to writer: inout ByteWriter) {
        guard box == nil else { return writeOperands(to: &writer, withFirstKey: false) }
        writer.write(UInt8(0))
        writer.write(counted: value)
    }

    package func decodedRest(from reader: inout ByteReader, key: Key) throws(CodingError) -> AnyWrite {
        var plain = reader
        guard box == nil, try plain.read(UInt8.self) == 0 else { return try decoded(from: &reader, firstKey: key).typeErased }
        var set = self
        set.key = key
        set.value = try plain.readCounted()
        reader = plain
        return set.typeErased
    }

    package mutating func operands(_ coder: inout OperandCoder) {
        var options = options
        coder.key(&key, options.returnsPrevious ? .readWrite : .write)
        if var timeToLive = options.timeToLive {
            coder.timeToLive(&timeToLive)
            options.timeToLive = timeToLive
        }
        // Bits 0 and 1 are the condition, bit 2 is `returnsPrevious`, and bit 3 is `keepsCollectionTTL`.
        var (flags, expected): (UInt8, Bytes) =
            switch options.condition {
            case .always: (0, [])
            case .ifAbsent: (1, [])
            case .ifPresent: (2, [])
            case .ifEqual(let expected): (3, expected)
            }
        if options.returnsPrevious { flags |= 4 }
        if options.keepsCollectionTTL { flags |= 8 }
        coder.number(&flags)
        coder.require(flags < (options.timeToLive == .unchanged ? 16 : 8), "the flags of a set")
        if flags & 3 == 3 { coder.string(&expected) }
        coder.string(&value)
        guard flags != 0 || box != nil else { return }
        options.condition = flags & 3 == 0 ? .always : flags & 3 == 1 ? .ifAbsent : flags & 3 == 2 ? .ifPresent : .ifEqual(expected)
        options.returnsPrevious = flags & 4 != 0
        options.keepsCollectionTTL = flags & 8 != 0
        self.options = options
    }

    /// Sets the value. It reads the old row only if the condition or the `GET` option needs it.
    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        let options = options
        let previous = options.returnsPrevious ? try rows.value(of: key) : nil
        let isApplied =
            switch options.condition {
            case .always: true
            case .ifAbsent: try options.returnsPrevious ? previous == nil : rows.state(of: key) == nil
            case .ifPresent: try options.returnsPrevious ? previous != nil : rows.state(of: key) != nil
            case .ifEqual(let expected): try (options.returnsPrevious ? previous : rows.value(of: key)) == expected
            }
        if isApplied {
            if options.keepsCollectionTTL, let instant = try rows.state(of: key)?.expiresAt {
                try rows.put(key, value, expiry: .at(instant), slot: context.slot)
            } else if let expiry = (options.timeToLive ?? .unlimited).expiry(at: rows.time) {
                try rows.put(key, value, expiry: expiry, slot: context.slot)
            } else if try rows.remove(key) {
                rows.recordRemovals(expired: ExpiredCounts(keys: 1))
            }
        }
        return .set(isApplied: isApplied, previous: previous)
    }

    package func events(for key: Key) -> [KeyEvent] {
        switch timeToLive {
        case nil, .unlimited, .unchanged: [.string("set")]
        case .milliseconds, .until: [.string("set"), .generic("expire")]
        }
    }

    package func text(_ quoted: KeyQuoter) -> String {
        let option =
            switch condition {
            case .always: ""
            case .ifAbsent: " NX"
            case .ifPresent: " XX"
            case .ifEqual(let expected): " IFEQ \(quoted(expected))"
            }
        return "SET \(quoted(key)) \(quoted(value))\(option)\(returnsPrevious ? " GET" : "")\(timeToLive?.optionText ?? "")"
    }

    package var redisCommand: CommandText {
        let only: CommandText =
            switch condition {
            case .always: ""
            case .ifAbsent: "NX"
            case .ifPresent: "XX"
            case .ifEqual(let expected): "IFEQ \(expected)"
            }
        return "SET \(key: key) \(value) \(only) \("GET", if: returnsPrevious) \((timeToLive ?? .unlimited).commandWords())"
    }
}

extension SetString.Condition {
    /// `NX | XX | IFEQ value`. Nil if something else comes next.
    fileprivate init?(_ arguments: inout CommandOptions) throws(RequestError) {
        if arguments.take("NX") {
            self = .ifAbsent
        } else if arguments.take("XX") {
            self = .ifPresent
        } else {
            guard arguments.take("IFEQ") else { return nil }
            self = .ifEqual(try arguments.value())
        }
    }
}
