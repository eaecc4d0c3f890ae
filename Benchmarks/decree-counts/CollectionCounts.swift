import DecreeCommands
import DecreeRESP
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Measures `HGETALL` of hashes with ten fields of 32 bytes. Each hash is read once, from the table's file.
func measureCollections(_ results: inout Results) throws {
    try results.measure("table-hgetall-1", [.allocations, .reads]) {
        let fields: [[UInt8]] = (0..<Sample.fieldCount).flatMap { [Array("field\($0)".utf8), Array(Sample.value.prefix(32))] }
        let replica = try MeasuredReplica()
        replica.fill { slot in
            guard case .write(let write, _) = parse("hset", [Sample.key(slot)] + fields) else { fatalError("HSET is a write") }
            return .write(write)
        }
        try replica.reopen()
        let reads: [[Query]] = (0..<8192).map { number in
            guard case .read(let read, _) = parse("hgetall", [Sample.key(UInt64(number))]) else { fatalError("HGETALL is a read") }
            return [.read(read)]
        }
        // The first look-up opens the file.
        replica.table.read(reads[0])
        let counts = Counts.of {
            for read in reads { replica.table.read(read) }
        }
        return (counts, reads.count)
    }
}

/// Parses a request, which is the only way to create a hash operation.
private func parse(_ name: String, _ operands: [[UInt8]]) -> ParsedCommand? {
    guard let command = Catalog.commands.first(where: { $0.description.name == name }) else { return nil }
    return try? CopiedArguments([Array(name.utf8)] + operands).with { try CommandParser.unlimited.parse(command, $0, in: .first) }
}
