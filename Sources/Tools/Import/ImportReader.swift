import DecreeClient
import DecreeClusterFile
import DecreeRDB
import DecreeRESP
import DecreeRows

/// Turns a source's files and commands into requests.
struct ImportReader {
    let limits: ImportLimits
    let times: HeldExpiryTimes
    let refuse: (_ messageSubject: String, _ reason: String) throws -> Void

    /// The result of a first pass over a file.
    struct Survey {
        var keyCount: Int = 0
        var libraryCount: Int = 0
        var commandCount: Int = 0
        /// The file offsets of the keys and commands that the cluster would refuse.
        var refusedOffsets: Set<Int> = []
    }

    /// Reads the whole file, and refuses everything that is known to fail. Damage is reported first, since it can cause any other error.
    func survey(_ file: SourceFile, progress: (_ offset: Int) -> Void) throws -> Survey {
        var survey = Survey()
        var refusals: [(messageSubject: String, reason: String)] = []
        let end: Int =
            try !file.hasSnapshot
            ? 0
            : file.readSnapshot(verifies: true) { item, offset, reader in
                guard case .key(let key) = item else { return survey.libraryCount += 1 }
                survey.keyCount += 1
                progress(offset)
                guard let reason = try refusalReason(of: key, &reader) else { return }
                survey.refusedOffsets.insert(offset)
                refusals.append((ImportRequest.messageSubject(key: key.name, in: key.database), reason))
            }
        let surveyor = ImportReader(limits: limits, times: HeldExpiryTimes(holdsExpiryTimes: true)) { refusals.append(($0, $1)) }
        let omission: String? = try Self.forEachCommand(of: file, from: end) { command in
            survey.commandCount += 1
            progress(command.offset)
            if try surveyor.requests(for: command, part: 0) == nil { survey.refusedOffsets.insert(command.offset) }
        }
        if let omission { printNow("leaves out \(omission), as Redis does") }
        for (messageSubject, reason) in refusals { try refuse(messageSubject, reason) }
        return survey
    }

    private func refusalReason(of key: RDBFileReader.Key, _ reader: inout RDBFileReader) throws -> String? {
        var refusalReason: String?
        func check(_ body: () throws -> Void) {
            do { try body() } catch { refusalReason = refusalReason ?? RequestError(thrown: error).text }
        }
        check { try limits.check(key) }
        let foreign = try reader.readValue(of: key) { chunk in check { try limits.check(chunk) } }
        return foreign.map { "it has \($0)" } ?? refusalReason
    }

    /// Calls `body` for each command from `start` on. Returns a description of what it skipped at the end of the file, if anything.
    @discardableResult
    private static func forEachCommand(of file: SourceFile, from start: Int, _ body: (CommandReader.Command) throws -> Void) throws
        -> String?
    {
        guard start < file.byteCount else { return nil }
        guard try file.hasCommands(at: start) else { return "\(file.byteCount - start) bytes behind the end of \(file.name)" }
        var reader = CommandReader(name: file.name, at: start) {
            try file.bytes(at: $0, count: max(min(file.byteCount - $0, 1 << 20), 0))
        }
        while let commands = try reader.next() { try commands.forEach(body) }
        guard reader.offset < file.byteCount else { return nil }
        if file.isLast { return "the unfinished command or transaction at byte \(reader.offset), with which \(file.name) ends" }
        throw ExitFailure.inputOutput(
            "\(file.name) ends within the command or transaction at byte \(reader.offset), and is not the AOF's last file. Take another copy"
        )
    }

    /// Sends a file's keys, libraries and commands to `writer`. `progress` gets the offset of each.
    func read(_ file: SourceFile, part: Int, _ survey: Survey, into writer: ImportWriter, progress: (Int) -> Void) throws {
        let end: Int =
            try !file.hasSnapshot
            ? 0
            : file.readSnapshot { item, offset, reader in
                progress(offset)
                var position = ImportPosition(part: part, offset: offset, index: 1)
                switch item {
                case .library(let source):
                    let words = ["FUNCTION", "LOAD", "REPLACE"].map(Bytes.init(word:)) + [source]
                    try writer.add(try limits.request(words, in: .first, at: position))
                case .key(let key)
                where survey.refusedOffsets.contains(offset) || (part, offset) < (writer.state.done.part, writer.state.done.offset):
                    _ = try reader.readValue(of: key) { _ in }
                case .key(let key):
                    let database = try ImportLimits.database(key.database)
                    try read(key, from: &reader, replaces: writer.state.isMerging || part > 0 && writer.state.scanCount != nil) {
                        try writer.add(ImportRequest(position: position, database: database, words: $0, key: key.name))
                        position.index += 1
                    }
                }
            }
        try Self.forEachCommand(of: file, from: end) { command in
            progress(command.offset)
            if !survey.refusedOffsets.contains(command.offset) { try requests(for: command, part: part)?.forEach(writer.add) }
        }
    }

    /// Calls `send` with the commands that create the key that `reader` has just returned.
    func read(_ key: RDBFileReader.Key, from reader: inout RDBFileReader, replaces: Bool, send: @escaping ([Bytes]) throws -> Void) throws {
        let start = reader
        try ValueRequests(key: key.name, expiresAt: key.expiresAt, times: times, send: send).write(replaces: replaces) { take in
            var copy = start
            _ = try copy.readValue(of: key, take)
            reader = copy
        }
    }

    /// The requests for one of the source's commands. Nil if the command is refused.
    func requests(for command: CommandReader.Command, part: Int) throws -> [ImportRequest]? {
        // Fail the import: these commands occur only during a slot migration, and skipping them would not bring the moved keys back.
        if limits.isMerging, ["RESTORE-ASKING", "CLUSTER", "TRIMSLOTS"].contains(command.words[0].uppercasedText) {
            throw SlotOwnership.slotsMovedFailure(at: "the source")
        }
        do {
            return try ChangeRequests(times: times).requests(for: command.words).enumerated().map { index, words in
                let position = ImportPosition(part: part, offset: command.offset, index: index + 1)
                return try limits.request(words, in: ImportLimits.database(command.database), at: position)
            }
        } catch let error as RequestError {
            let key = command.words.dropFirst().first
            try refuse(ImportRequest.messageSubject(command: command.words[0], key: key, in: command.database), error.text)
            return nil
        }
    }
}
