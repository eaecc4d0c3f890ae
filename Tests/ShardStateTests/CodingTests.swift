import DecreeCommands
import DecreeRandomness
import DecreeRows
import DecreeShardState
import Testing

@Suite struct CodingTests {
    static let mutations = first + newer + transfers

    private static let first: [Mutation] = [
        .set("key", "value"), .set("", ""), .set("key", "new", .ifAbsent, returnsPrevious: true), .set("key", "new", .ifPresent),
        .set("key", "new", .ifEqual(bytes("old")), returnsPrevious: true),
        .write(
            SetString(
                key: [UInt8](repeating: 7, count: 65_535), value: [UInt8](repeating: 0, count: 300))),
        .write(SetStrings(pairs: [])), .write(SetStrings(pairs: [.init(key: bytes("a"), value: bytes("1"))])),
        .write(
            SetStrings(pairs: [
                .init(key: bytes("a"), value: []), .init(key: [], value: bytes("2")), .init(key: bytes("c"), value: bytes("3")),
            ])),
        .delete(), .delete("a"), .delete("a", "", "a"), .write(GetAndDelete(key: bytes("a"))),
        .write(DeleteIfEqual(key: bytes("a"), expected: bytes("b"))), .append("key", "more"),
        .write(Append(key: bytes("key"), value: bytes("more"), resultBytesMax: 1_048_576)),
        .increment("key", by: .min), .increment("key", by: .max), .openSession(timeToLive: .max), .keepSession(),
        .compareTables(slot: 65_536, hash: .max), .compareRows(slot: 65_537, hash: 1),
    ]

    /// The mutations of feature level 2 on values and pairs of keys.
    private static let newer: [Mutation] = [
        .incrementDecimal(key: bytes("a"), by: bytes("-1.5"), resultBytesMax: 9),
        .write(SetStrings(pairs: [], onlyIfAbsent: true)),
        .write(SetStrings(pairs: [.init(key: bytes("a"), value: []), .init(key: [], value: bytes("2"))], onlyIfAbsent: true)),
        .setRange(key: bytes("a"), offset: .max, value: bytes("b")), .changeBits(key: bytes("a"), operations: []),
        .changeBits(
            key: bytes("a"),
            operations: [
                FieldOperation(field(.max, 64, isSigned: true), .get), FieldOperation(field(0, 63), .set(.min, .saturate)),
                FieldOperation(field(1, 1), .add(-1, .fail)), FieldOperation(field(1, 1, isSigned: true), .add(.max, .wrap)),
            ]),
        .combineBits(.not, destination: bytes("a"), sources: [bytes("b")]),
        .combineBits(.xor, destination: [], sources: [bytes("b"), [], bytes("b")]),
        .write(CopyKey(key: bytes("a"), destination: bytes("b"), replaces: true)),
        .write(CopyKey(key: [], destination: [], replaces: false)),
        .write(RenameKey(key: bytes("a"), destination: bytes("b"), replaces: false)),
        .write(RenameKey(key: [], destination: bytes("b"), replaces: true)),
    ]

    private static let transfers: [Mutation] = [
        .transfer(.begin(receiver: .max, KeyBounds(lower: bytes("a"), upper: nil))), .transfer(.resumeServing(receiver: 0, attempt: .max)),
        .transfer(.handOver(receiver: 1, attempt: 2)), .transfer(.remove(receiver: 1, after: 3)),
        .transfer(.prepare(attempt: 1, KeyBounds(lower: [], upper: bytes("b")))),
        .transfer(
            .put(
                attempt: 1,
                [
                    .string(key: [], value: bytes("a"), expiresAt: nil), .string(key: bytes("a"), value: [], expiresAt: .max),
                    .string(key: [], value: [], expiresAt: 1, modifiedSlot: 300),
                    .elements(key: bytes("a"), [.init(subkey: [1], value: nil), .init(subkey: [2], value: [])]), .removed(key: bytes("a")),
                ])),
        .transfer(
            .restoreRanges(KeyTransfers(first: .all, departures: [KeyTransfer(.split(to: 2), keys: .all, attempt: 9, stage: .handingOver)]))
        ),
        .transfer(.claim(.all, isAwaited: false)), .transfer(.claim(KeyBounds(lower: [1], upper: [2]), isAwaited: true)),
        .transfer(.libraries(attempt: 1, .delete(name: [1]))), .transfer(.put(attempt: 1, [], ignoresExpiry: false)),
        .transfer(.open(attempt: 1, time: 2, sourceSlotCount: 3, recordsSizes: true)),
        .transfer(.merge(of: 1, .prepare(attempt: 1, .all, keepsSizes: true))),
        .transfer(.remove(receiver: 1, after: 3, sizes: Array(repeating: 300, count: 3 * Database.count))),
        .transfer(.open(attempt: 1, time: 2, sourceSlotCount: .max)), .write(Flush(database: .first)),
    ]

    static let queries: [Query] = [
        .transfers, .movingRows(keys: [bytes("a"), []]), .databaseSizes, .keyCounts, .scan(after: 1, count: 2, pattern: nil, in: nil),
        .scan(after: 1, count: 2, pattern: bytes("a"), kind: .stream, in: Database(15)), .randomKey(seed: 1, in: Database(1) ?? .first),
        .get(key: bytes("a")), .read(GetStrings(keys: [])), .read(GetStrings(keys: [bytes("a"), [], bytes("b")])),
        .read(CountExisting(keys: [bytes("a"), bytes("a")])),
        .length(key: []), .type(key: bytes("a")), .scan(after: .max, count: -1, pattern: nil), .scan(after: 0, count: 10, pattern: []),
        .scan(after: 3, count: .max, pattern: bytes("a*")), .count, .randomKey(seed: .max),
        .range(key: bytes("a"), Span(from: -1, through: .max)), .countBits(key: bytes("a"), .whole),
        .countBits(key: [], Span(from: .min, through: 0, unit: .bits)),
        .findBit(key: bytes("a"), isOne: true, Span(from: 3, through: nil)), .findBit(key: bytes("a"), isOne: false, .whole),
        .readBits(key: bytes("a"), fields: []), .readBits(key: bytes("a"), fields: [field(7, 8), field(.max, 64, isSigned: true)]),
        .commonSubsequence(key: bytes("a"), other: [], answer: .text), .commonSubsequence(key: [], other: bytes("b"), answer: .length),
        .commonSubsequence(key: bytes("a"), other: bytes("b"), answer: .matches(lengthMin: .min)),
    ]

    static let outcomes: [Outcome] = [
        .done, .set(isApplied: true, previous: nil), .set(isApplied: false, previous: []), .set(isApplied: true, previous: bytes("old")),
        .value(nil), .value([]), .value("text"), .values([]), .values([nil, [], bytes("b")]), .integer(.min), .integer(.max),
        .page(next: 0, keys: []), .page(next: .max, keys: [[], bytes("a")]), .type(nil), .type("string"),
        .failed(.notAnInteger), .failed(.overflow), .failed(.valueTooLarge), .failed(.noSession), .failed(.alreadyAnswered),
        .failed(.sessionFull), .failed(.outOfOrder), .failed(.notADecimal), .failed(.notFinite), .failed(.noSuchKey),
        .failed(.comparisonTooLarge), .failed(.keysElsewhere), .failed(.shardNotEmpty), .integers([]), .integers([nil, .min, 0, nil]),
    ]

    static func command(_ mutation: Mutation) -> SessionCommand {
        SessionCommand(
            session: SessionID(rawValue: 0x0102_0304_0506_0708), sequence: .max - 1, answeredBelow: 300, previous: 301, mutation: mutation)
    }

    @Test(arguments: mutations) func commandRoundTripsThroughItsEncoding(mutation: Mutation) throws {
        let command = Self.command(mutation)
        #expect(try SessionCommand(bytes: command.bytes) == command)
        #expect(SessionCommand.isReadable(command.bytes, atLevel: mutation.neededLevel))
        guard mutation.neededLevel > 0 else { return }
        #expect(!SessionCommand.isReadable(command.bytes, atLevel: mutation.neededLevel - 1))
    }

    @Test(arguments: queries) func queryRoundTripsThroughItsEncoding(query: Query) throws {
        #expect(try Query(bytes: query.bytes) == query)
    }

    @Test(arguments: outcomes) func outcomeRoundTripsThroughItsEncoding(outcome: Outcome) throws {
        #expect(try Outcome(bytes: outcome.bytes) == outcome)
    }

    /// The bytes are the format of the log, so a change here would break every existing ledger.
    @Test func commandEncodingMatchesTheLogFormat() {
        let command = SessionCommand(
            session: SessionID(rawValue: 0x0102), sequence: 4, answeredBelow: 2, previous: 3,
            mutation: .set("ab", "xyz", .ifEqual(bytes("w"))))
        #expect(
            command.bytes == [
                1, 1, 0, 2, 0x61, 0x62, 2, 1, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 3,
                1, 0x77, 3, 0x78, 0x79,
                0x7A,
            ])
    }

    @Test func everyTruncationIsAnError() {
        for command in Self.mutations.map(Self.command) {
            let whole = command.bytes
            let lengths = whole.count > 1_000 ? Array(0..<64) + Array(whole.count - 400..<whole.count) : Array(0..<whole.count)
            for length in lengths {
                #expect(throws: CodingError.self) { try SessionCommand(bytes: Array(whole[..<length])) }
            }
        }
        for whole in Self.queries.map(\.bytes) {
            for length in whole.indices { #expect(throws: CodingError.self) { try Query(bytes: Array(whole[..<length])) } }
        }
        for whole in Self.outcomes.map(\.bytes) {
            for length in whole.indices { #expect(throws: CodingError.self) { try Outcome(bytes: Array(whole[..<length])) } }
        }
    }

    @Test func trailingBytesAreAnError() {
        #expect(throws: CodingError.trailingBytes(1)) { try SessionCommand(bytes: Self.command(.set("a", "b")).bytes + [0]) }
        #expect(throws: CodingError.trailingBytes(2)) { try Query(bytes: Query.count.bytes + [0, 0]) }
        #expect(throws: CodingError.trailingBytes(1)) { try Outcome(bytes: Outcome.done.bytes + [0]) }
    }

    @Test func decodingErrorNamesTheUnknownVersionOrKind() {
        var command = Self.command(.keepSession()).bytes
        command[1] = 200
        #expect(throws: CodingError.unknownKind(200)) { try SessionCommand(bytes: command) }
        #expect(!SessionCommand.isReadable(command, atLevel: 2))
        let newer = Self.command(.write(DeleteIfEqual(key: bytes("a"), expected: bytes("b")))).bytes
        #expect(SessionCommand.isReadable(newer, atLevel: 2) && !SessionCommand.isReadable(newer, atLevel: 1))
        for mutation in Self.newer { #expect(mutation.neededLevel == 2, "\(mutation)") }
        command[0] = 3
        #expect(throws: CodingError.unknownVersion(3)) { try SessionCommand(bytes: command) }
        #expect(throws: CodingError.unknownVersion(0)) { try Query(bytes: [0, 1]) }
        #expect(throws: CodingError.unknownKind(0)) { try Query(bytes: [1, 0]) }
        #expect(throws: CodingError.unknownVersion(255)) { try Outcome(bytes: [255, 1]) }
        #expect(throws: CodingError.unknownKind(200)) { try Outcome(bytes: [1, 200]) }
    }

    @Test func invalidFieldValuesAreMalformed() {
        func isMalformed(_ body: () throws -> Void) -> Bool {
            do { try body() } catch CodingError.malformed { return true } catch {}
            return false
        }
        var flags = Self.command(.set("", "")).bytes
        flags[36] = 0b1000
        #expect(isMalformed { _ = try SessionCommand(bytes: flags) })
        var keyed = Self.command(.keepSession()).bytes
        keyed[3] = 1
        keyed.insert(0x61, at: 4)
        #expect(isMalformed { _ = try SessionCommand(bytes: keyed) })
        #expect(isMalformed { _ = try Outcome(bytes: [1, 2, 2, 0]) })
        #expect(isMalformed { _ = try Outcome(bytes: [1, 7, 2, 0xFF]) })
        #expect(isMalformed { _ = try Outcome(bytes: [1, 8, 99]) })
        #expect(isMalformed { _ = try Outcome(bytes: [1, 3, 0x80, 0x00]) })
        #expect(isMalformed { _ = try Outcome(bytes: [1, 9, 1, 2]) })
        // A range with an unknown flag, a bit that is neither 0 nor 1, an unsigned field of 64 bits, and an unknown answer.
        #expect(isMalformed { _ = try Query(bytes: [1, 9, 0, 4, 0, 0, 0, 0, 0, 0, 0, 0]) })
        #expect(isMalformed { _ = try Query(bytes: [1, 11, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2]) })
        #expect(isMalformed { _ = try Query(bytes: [1, 12, 0, 1, 0, 0, 0, 0, 64]) })
        #expect(isMalformed { _ = try Query(bytes: [1, 13, 0, 0, 3]) })
        // An overflow without a write, an unknown action, and an unknown overflow.
        for action in [0x10, 3, 0x31] as [UInt8] {
            var operation = Self.command(.changeBits(key: [], operations: [FieldOperation(field(0, 8), .set(1, .wrap))])).bytes
            operation[37] = action
            #expect(isMalformed { _ = try SessionCommand(bytes: operation) }, "\(action)")
        }
        for mutation in [.write(CopyKey(key: [], destination: [], replaces: true)), .combineBits(.and, destination: [], sources: [])]
            as [Mutation]
        {
            var command = Self.command(mutation).bytes
            command[36] = 5
            #expect(isMalformed { _ = try SessionCommand(bytes: command) }, "\(mutation)")
        }
    }

    @Test func hugeForgedCountFailsAsTruncated() {
        let huge: [UInt8] = [0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0x01]
        #expect(throws: CodingError.truncated) { try Query(bytes: [1, 2] + huge) }
        #expect(throws: CodingError.truncated) { try Outcome(bytes: [1, 4] + huge) }
        #expect(throws: CodingError.truncated) { try Outcome(bytes: [1, 3] + huge) }
        #expect(throws: CodingError.truncated) { try SessionCommand(bytes: Array(Self.command(.delete()).bytes.dropLast()) + huge) }
    }

    @Test(arguments: [1, 2, 3] as [UInt64]) func fuzzedBytesNeverCrashTheDecoder(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let wholes = Self.mutations.map { Self.command($0).bytes }.filter { $0.count < 1_000 }
        for _ in 0..<20_000 {
            var mangled = wholes[Int.random(in: 0..<wholes.count, using: &random)]
            for _ in 0..<Int.random(in: 1...3, using: &random) {
                mangled[Int.random(in: 0..<mangled.count, using: &random)] = UInt8.random(in: 0...255, using: &random)
            }
            // Every readable value has exactly one encoding.
            if let command = try? SessionCommand(bytes: mangled) { #expect(command.bytes == mangled, "seed \(seed)") }
            mangled[0] = 1
            if let outcome = try? Outcome(bytes: mangled) { #expect(outcome.bytes == mangled, "seed \(seed)") }
            if let query = try? Query(bytes: mangled) { #expect(query.bytes == mangled, "seed \(seed)") }
        }
    }

    @Test(arguments: [0, 1, 127, 128, 16_383, 16_384, 1 << 62, 1 << 63, .max] as [UInt64]) func varintRoundTrips(number: UInt64) throws {
        var writer = ByteWriter()
        writer.writeVarint(number)
        #expect(try ByteReader.reading(writer.bytes) { (reader) throws(CodingError) in try reader.readVarint() } == number)
    }
}
