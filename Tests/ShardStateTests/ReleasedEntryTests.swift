import DecreeCommands
import DecreeRESP
import DecreeRESPWriter
import DecreeRows
import DecreeShardState
import Foundation
import NIOCore
import Testing

/// Ledgers hold the entries that a release wrote, and its replicas read what today's leaders write. So neither bytes nor effects may
/// change.
@Suite struct ReleasedEntryTests {
    /// A line of released-entries.txt.
    private struct Record {
        let line: Comment
        let database: Database
        let request: [Bytes]
        /// The encoded entry, with zeros in its session fields.
        let entry: Bytes
        let reply: Bytes

        init(_ text: Substring) throws {
            let columns = text.split(separator: " | ").map { $0.split(separator: " ") }
            try #require(columns.count == 4, "\(text)")
            line = "\(text)"
            database = try #require(Int64(columns[0][0]).flatMap { Database($0) })
            request = try columns[1].map(Self.unescaped)
            entry = try Self.hex(columns[2][0]) + Bytes(repeating: 0, count: 32) + columns[2].dropFirst().flatMap(Self.hex)
            reply = try columns[3].flatMap { try Self.unescaped($0) + [13, 10] }
        }

        private static func hex(_ text: Substring) throws -> Bytes {
            try stride(from: 0, to: text.count, by: 2).map { try #require(UInt8(text.dropFirst($0).prefix(2), radix: 16)) }
        }

        private static func unescaped(_ text: Substring) throws -> Bytes {
            let parts = text.split(separator: "%", omittingEmptySubsequences: false)
            return try Bytes(parts[0].utf8) + parts.dropFirst().flatMap { try hex($0.prefix(2)) + Bytes($0.dropFirst(2).utf8) }
        }

        /// Parses the request with today's parser, the default limits, and the clock and seed that the release had.
        func parsed(at time: UInt64) throws -> (command: Command, form: ReplyForm) {
            // After the seed of `SPOP` come two more numbers, the count of its strings, and the time.
            let seed = entry.dropLast(25).suffix(8).reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
            let parser = CommandParser(
                keyBytesMax: 4 << 10, valueBytesMax: 1 << 20, commandBytesMax: .max, wallClockMicroseconds: { time * 1000 },
                random: { seed })
            return try parser.command(request, in: database)
        }
    }

    private let records: [Record]

    init() throws {
        let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent("released-entries.txt")
        records = try String(contentsOf: file, encoding: .utf8).split(separator: "\n").filter { $0.first != "#" }.map(Record.init)
    }

    private func entry(of command: Command, at time: UInt64) -> Bytes? {
        guard case .mutation(let mutation) = command else { return nil }
        return SessionCommand(session: SessionID(rawValue: 0), sequence: 0, answeredBelow: 0, mutation: mutation, time: time).bytes
    }

    @Test func releasedEntriesReencodeToTheSameBytes() {
        for record in records {
            #expect((try? SessionCommand(bytes: record.entry))?.bytes == record.entry, record.line)
            #expect(SessionCommand.isReadable(record.entry, atLevel: 2), record.line)
        }
    }

    @Test func requestsEncodeToSameLogEntriesAsInEarlierRelease() throws {
        for record in records {
            let time = try SessionCommand(bytes: record.entry).time
            #expect(entry(of: try record.parsed(at: time).command, at: time) == record.entry, record.line)
        }
    }

    @Test func logEntriesGiveSameRepliesAsInEarlierRelease() throws {
        var shard = try Shard()
        for record in records {
            let command = try SessionCommand(bytes: record.entry)
            let outcome = try shard.run(command.mutation, at: command.time)
            var buffer = ByteBuffer()
            buffer.write(try record.parsed(at: command.time).form.reply(to: outcome), as: try #require(ProtocolVersion(rawValue: 2)))
            #expect(Bytes(buffer.readableBytesView) == record.reply, record.line)
        }
    }

    @Test func goldenLogEntriesCoverEveryReleasedWriteOperation() throws {
        let recorded = try records.compactMap { Command.mutation(try SessionCommand(bytes: $0.entry).mutation).operation?.code }
        for variant in Catalog.variants where variant is any WriteOperation && variant.code.level <= 2 {
            #expect(recorded.contains { $0.number == variant.code.number && $0.isCollection == variant.code.isCollection }, "\(variant)")
        }
    }
}

@Suite struct OperationSizeTests {
    /// An existential holds three words inline. A larger `SetString` would cost an allocation wherever `AnyWrite.operation` is used.
    @Test func setStringOperationIsSmallEnoughToAvoidHeapAllocation() { #expect(MemoryLayout<SetString>.size == 24) }

    @Test(arguments: [SetString(key: [1], value: [2, 3]), SetString(key: [1], condition: .ifEqual([4]))])
    func typeErasedSetStringKeepsItsSizeAndKeys(set: SetString) {
        #expect(set.typeErased.byteCount == set.byteCount)
        #expect(set.typeErased.routedKeys == set.routedKeys)
    }

    /// The log holds the elements, and not the 12 KiB of registers that they change.
    @Test(arguments: [1, 10, 1_000]) func pfaddLogEntryIsAboutTheSizeOfItsElements(count: Int) throws {
        let elements = (0..<count).map { bytes("element \($0)") }
        let command = SessionCommand(session: Shard.session, sequence: 1, answeredBelow: 1, mutation: try .request("PFADD key", elements))
        let length = elements.reduce(0) { $0 + 1 + $1.count }
        #expect((length...length + 64).contains(command.bytes.count))
    }
}
