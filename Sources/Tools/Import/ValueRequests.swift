import DecreeRDB
import DecreeRows

/// Generates the commands that create a key with a value of any size. No command is much larger than an `RDBChunk`.
struct ValueRequests {
    let key: Bytes
    let expiresAt: Int64?
    let times: HeldExpiryTimes
    let send: ([Bytes]) throws -> Void

    /// Sends the commands. `read` yields the value's chunks, and runs twice for a stream. Without `replaces`, the key must not exist.
    func write(replaces: Bool, read: ((RDBChunk) throws -> Void) throws -> Void) throws {
        var hasBegun = false
        var isString = false
        try withoutActuallyEscaping(read) { read in
            try read { chunk in
                if case .string(let value) = chunk {
                    isString = true
                    return try command("SET", [value] + (expiresAt.map { [Bytes(word: "PXAT"), times.expiryArgument($0)] } ?? []))
                }
                if !hasBegun, replaces { try command("DEL", []) }
                // Create a stream's groups before its entries: only `RESTORE` recreates their pending entries exactly, even deleted ones.
                if !hasBegun, case .entries = chunk {
                    try read { if case .streamEnd(let end) = $0 { try restore(Self.start(of: end)) } }
                }
                if !hasBegun, case .streamEnd(let end) = chunk { try restore(end) } else { try add(chunk) }
                hasBegun = true
            }
        }
        if let expiresAt, !isString { try command("PEXPIREAT", [times.expiryArgument(expiresAt)]) }
    }

    private static func start(of stream: WholeStream) -> WholeStream {
        WholeStream(last: .zero, maxDeletedID: .zero, entriesAdded: 0, groups: stream.groups)
    }

    private func restore(_ stream: WholeStream) throws { try command("RESTORE", [Bytes(word: 0), DumpPayload.bytes(of: .stream(stream))]) }

    private func add(_ chunk: RDBChunk) throws {
        switch chunk {
        case .string: break
        case .list(let items): try commands("RPUSH", items)
        case .set(let items): try commands("SADD", items)
        case .sortedSet(let members): try commands("ZADD", members.flatMap { [$0.score.text, $0.name] }, groupCount: 2)
        case .hash(let fields):
            try commands("HSET", fields.flatMap { [$0.name, $0.value] }, groupCount: 2)
            for field in fields {
                guard let time = field.expiresAt, time > 0 else { continue }
                let expiry = times.expiryArgument(time, isForField: true)
                try command("HPEXPIREAT", [expiry, Bytes(word: "FIELDS"), Bytes(word: 1), field.name])
            }
        case .entries(let entries): for entry in entries { try command("XADD", [entry.id.text] + entry.fields) }
        case .streamEnd(let end):
            try command(
                "XSETID",
                [
                    end.last.text, Bytes(word: "ENTRIESADDED"), Bytes(word: end.entriesAdded), Bytes(word: "MAXDELETEDID"),
                    end.maxDeletedID.text,
                ])
        }
    }

    private func command(_ name: String, _ arguments: [Bytes]) throws { try send([Bytes(name.utf8), key] + arguments) }

    private func commands(_ name: String, _ items: [Bytes], groupCount: Int = 1) throws {
        for slice in items[...].slices(groupCount: groupCount) { try command(name, Array(slice)) }
    }
}

extension ArraySlice<Bytes> {
    /// Splits the words into slices of about the size of an `RDBChunk`, keeping each group of `groupCount` words together.
    func slices(groupCount: Int) -> [ArraySlice<Bytes>] {
        var slices: [ArraySlice<Bytes>] = []
        var start = startIndex
        var byteCount = 0
        for index in stride(from: startIndex, to: endIndex, by: groupCount) {
            if byteCount >= RDBChunk.bytesMax || index - start >= groupCount * RDBChunk.countMax {
                slices.append(self[start..<index])
                start = index
                byteCount = 0
            }
            byteCount += self[index...].prefix(groupCount).reduce(0) { $0 + $1.count }
        }
        return start < endIndex ? slices + [self[start...]] : slices
    }
}
