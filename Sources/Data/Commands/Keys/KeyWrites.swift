import DecreeRESP
package import DecreeRows

/// Deletes keys. Returns how many existed.
package struct DeleteKeys: WriteOperation, SplitsByShard {
    package var keys: [Key]

    package init(keys: [Key] = []) { self.keys = keys }

    package static let commands: [DataCommand] = [
        command("del", [.write], since: "1.0.0"), command("unlink", .fastRemoval, since: "4.0.0"),
    ]

    private static func command(_ name: String, _ flags: [CommandDescription.Flag], since: String) -> DataCommand {
        DataCommand(
            name, arity: -2, flags, keys: .all(.remove, .delete), .generic, tips: [.askSeveralShards, .sum], since: since,
            complexity: "O(N)", "Deletes one or more keys."
        ) { .write(DeleteKeys(keys: try $0.keys(from: 1)), .integer) }
    }

    package static var answersPerKey: Bool { false }
    package var code: OperationCode { .kind(3, level: 1, mayRunInSteps: true) }
    package var isBatchable: Bool { keys.count == 1 }
    package var onlyRemoves: Bool { true }

    package mutating func operands(_ coder: inout OperandCoder) { coder.keys(&keys, .write) }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        .integer(Int64(try keys.count { try rows.remove($0) }))
    }

    package func events(for key: Key) -> [KeyEvent] { [.string("set")] }
    package func text(_ quoted: KeyQuoter) -> String { "DEL " + quoted(keys) }

    package var redisCommand: CommandText { "DEL \(keys: keys)" }
}

/// `FLUSHALL` and `FLUSHDB`. `FLUSHDB` deletes the database's keys in steps, unless all other databases are empty.
package struct Flush: WriteOperation {
    /// The database to flush; nil for all databases.
    package var database: Database?

    package init(database: Database? = nil) { self.database = database }

    package static let commands: [DataCommand] = [
        command("flushall", isAll: true, "Deletes all keys of all databases."),
        command("flushdb", isAll: false, "Deletes all keys of the database."),
    ]

    /// `FLUSHDB [ASYNC | SYNC]`
    private static func command(_ name: String, isAll: Bool, _ summary: String) -> DataCommand {
        DataCommand(
            name, arity: -1, [.write], .server, categories: [.keyspace, .dangerous], tips: [.askAllShards, .allSucceed], since: "1.0.0",
            summary
        ) {
            guard $0.count == 1 || $0.count == 2 && ($0.isWord(1, "ASYNC") || $0.isWord(1, "SYNC")) else { throw RequestError.syntax }
            return .write(Flush(database: isAll ? nil : $0.database), .ok)
        }
    }

    package static let oneDatabaseKind: UInt8 = 29

    package var code: OperationCode { database == nil ? .kind(23) : .kind(Self.oneDatabaseKind, mayRunInSteps: true) }
    package var variants: [Flush] { [Flush(), Flush(database: .first)] }
    package var onlyRemoves: Bool { true }
    package var isFlush: Bool { true }

    package mutating func operands(_ coder: inout OperandCoder) {
        guard var number = database?.number else { return }
        coder.number(&number)
        database = Database(Int64(number))
        coder.require(database != nil, "the number of a database")
    }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        if let database { try rows.removeAll(in: database, usesIndex: context.rules.usesIndex(of: database)) } else { rows.removeAll() }
        return .done
    }

    /// Returns the id of the last row that a flush has to delete. Nil until the flush has recorded it, and unlocked its database.
    package static func lastRowID(in progress: WriteProgress) -> UInt64? { progress.numbers.first }

    package static func setLastRowID(_ id: UInt64, in progress: inout WriteProgress) { progress.numbers = [id] }

    /// Deletes the database's next rows. `progress.count` is the id of the last row examined.
    package func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        let lastRowID = Self.lastRowID(in: progress) ?? .max
        guard let database, lastRowID < .max || rows.size(of: database) != rows.count else { return try apply(to: &rows, in: context) }
        let indexed = context.rules.usesIndex(of: database) ? database : nil
        while rows.size(of: database) > 0, progress.count < lastRowID {
            let limit = min(progress.affordableCount(Self.removalWork), scanCountMax)
            let page = try rows.keys(after: UInt64(progress.count), limit: limit, onlyIn: indexed)
            guard let last = page.last else { break }
            for row in page where row.id <= lastRowID && Database(of: row.key) == database {
                _ = try rows.remove(row.key)
                progress.workLeft -= Self.removalWork
            }
            progress.count = Int(clamping: last.id)
            progress.workLeft = progress.workLeft - page.count
            if progress.workLeft <= 0 { return nil }
        }
        return .done
    }

    private static let removalWork: Int = Work.lookUp + Work.write

    // As in Redis, a flush has no events for its keys.
    package func events(for key: Key) -> [KeyEvent] { [] }
    package func events(forRemoved key: Key) -> [KeyEvent] { [] }
    package func text(_ quoted: KeyQuoter) -> String { database.map { "FLUSHDB (database \($0.number))" } ?? "FLUSHALL" }

    package var redisCommand: CommandText {
        guard let database else { return "FLUSHALL" }
        return "SELECT \(database.number); FLUSHDB"
    }
}

/// Copies a key with its TTL.
package struct CopyKey: WriteOperation {
    package var key: Key
    package var destination: Key
    package var replaces: Bool

    package init(key: Key = [], destination: Key = [], replaces: Bool = false) {
        self.key = key
        self.destination = destination
        self.replaces = replaces
    }

    package static let commands: [DataCommand] = .single(
        "copy", arity: -3, .slowWrite, keys: .reads + .run(2, 2, [.overwrite, .update]), .generic, since: "6.2.0", complexity: "O(N)",
        "Copies the value of a key to another key."
    ) { try parse($0) }

    /// `COPY source destination [DB database] [REPLACE]`
    private static func parse(_ request: CommandRequest) throws(RequestError) -> ParsedCommand {
        var replaces = false
        var target = request
        var options = request.options(from: 3)
        while let word = options.word() {
            switch word {
            case "REPLACE": replaces = true
            case "DB": target.database = try request.database(at: try options.next())
            default: throw .syntax
            }
        }
        let key = try request.key(1)
        let destination = try target.key(2)
        guard key != destination else { throw .sameKeyError }
        return .write(CopyKey(key: key, destination: destination, replaces: replaces), .oneOrZero)
    }

    package var code: OperationCode { .kind(17, mayRunInSteps: true) }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.flag(&replaces)
        coder.key(&destination, .write)
    }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard let state = try rows.state(of: key), try replaces || rows.state(of: destination) == nil,
            let content = try rows.content(of: key, state)
        else { return .set(isApplied: false, previous: nil) }
        switch content {
        case .string(let value): try rows.put(destination, value, expiry: state.expiry, slot: context.slot)
        case .collection(let collection):
            var copy = try OpenCollection(replacing: destination, collection.kind, in: &rows)
            var pages = ElementPages(.all, of: collection)
            while case let page = try pages.next(from: rows), !page.isEmpty {
                for element in page { try copy.put(element.value, at: element.subkey, insteadOf: nil, in: &rows) }
            }
            copy.header.count = collection.count
            copy.header.details = collection.details
            copy.header.order = collection.order
            copy.markChanged()
            try copy.writeHeader(in: &rows, expiry: state.expiry, slot: context.slot)
        }
        return .set(isApplied: true, previous: nil)
    }

    package func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        guard let state = try rows.state(of: key), state.kind != nil, try replaces || rows.state(of: destination) == nil,
            let source = try rows.collection(of: key)
        else { return try apply(to: &rows, in: context) }
        if progress.phase == 0 { return try applyIfWithinBudget(&progress, to: &rows, in: context) }
        var copy = OpenCollection(draft: progress, source.kind, for: destination, in: &rows)
        let (page, isLast) = try progress.page(of: .all, source, in: rows, work: Work.write)
        for element in page { try copy.put(element.value, at: element.subkey, insteadOf: nil, in: &rows) }
        copy.header.count = source.count
        copy.header.details = source.details
        copy.header.order = source.order
        progress.draft = copy.header
        guard isLast else { return nil }
        try copy.storeDraft(in: &rows, expiry: state.expiry, slot: context.slot)
        return .set(isApplied: true, previous: nil)
    }

    package func events(for key: Key) -> [KeyEvent] { [.generic("copy_to")] }
    package func text(_ quoted: KeyQuoter) -> String { "COPY \(quoted(key)) \(quoted(destination))\(replaces ? " REPLACE" : "")" }

    package var redisCommand: CommandText {
        let source = Database(of: key)
        let target = Database(of: destination)
        let command: CommandText = "COPY \(key: key) \(key: destination) \("REPLACE", if: replaces)"
        return source == target ? command : "SELECT \(source.number); \(command) DB \(target.number)"
    }
}

/// Renames a key, which keeps its TTL. A stored key includes its database, so this also moves keys between databases.
package struct RenameKey: WriteOperation {
    package var key: Key
    package var destination: Key
    package var replaces: Bool

    package init(key: Key = [], destination: Key = [], replaces: Bool = false) {
        self.key = key
        self.destination = destination
        self.replaces = replaces
    }

    package static let commands: [DataCommand] = [
        DataCommand(
            "rename", arity: 3, [.write], keys: .readsAndDeletes + .run(2, 2, [.overwrite, .update]), .generic, since: "1.0.0",
            "Renames a key, and overwrites the destination."
        ) { .write(RenameKey(key: try $0.key(1), destination: try $0.key(2), replaces: true), .okOrNull) },
        DataCommand(
            "renamenx", arity: 3, [.write, .fast], keys: .readsAndDeletes + .run(2, 2, [.overwrite, .insert]), .generic, since: "1.0.0",
            "Renames a key, only when the new name doesn't exist."
        ) { .write(RenameKey(key: try $0.key(1), destination: try $0.key(2)), .oneOrZero) },
        DataCommand(
            "move", arity: 3, [.write, .fast], keys: .readsAndDeletes, .generic, since: "1.0.0", "Moves a key to another database."
        ) {
            let database = try $0.database(at: 2)
            guard database != $0.database else { throw RequestError.sameKeyError }
            return .write(RenameKey(key: try $0.key(1), destination: database.stored($0.bytes(1))), moveReplyForm)
        },
    ]

    /// `MOVE` also replies 0 if the key does not exist.
    private static let moveReplyForm = ReplyForm { $0 == .failed(.noSuchKey) ? .integer(0) : ReplyForm.oneOrZero.reply(to: $0) }

    package var code: OperationCode { .kind(18) }
    package var hasShortAnswer: Bool { true }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .readWrite)
        coder.flag(&replaces)
        coder.key(&destination, .write)
    }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard let state = try rows.state(of: key), let content = try rows.content(of: key, state) else { return .failed(.noSuchKey) }
        guard try replaces || rows.state(of: destination) == nil else { return .set(isApplied: false, previous: nil) }
        guard key != destination else { return .set(isApplied: true, previous: nil) }
        switch content {
        case .string(let value):
            _ = try rows.remove(key)
            try rows.put(destination, value, expiry: state.expiry, slot: context.slot)
        case .collection(let collection):
            // Only the key's row moves. The elements stay where they are.
            try rows.removeKeepingElements(key)
            _ = try rows.remove(destination)
            try rows.put(destination, collection, expiry: state.expiry, slot: context.slot)
        }
        return .set(isApplied: true, previous: nil)
    }

    package func events(for key: Key) -> [KeyEvent] { [.generic("rename_to")] }
    package func events(forRemoved key: Key) -> [KeyEvent] { [.generic("rename_from")] }
    package func text(_ quoted: KeyQuoter) -> String { "\(replaces ? "RENAME" : "RENAMENX") \(quoted(key)) \(quoted(destination))" }

    package var redisCommand: CommandText {
        let source = Database(of: key)
        let target = Database(of: destination)
        guard source == target else { return "SELECT \(source.number); MOVE \(key: key) \(target.number)" }
        return "\(replaces ? "RENAME" : "RENAMENX") \(key: key) \(key: destination)"
    }
}

extension CommandRequest {
    fileprivate func database(at index: Int) throws(RequestError) -> Database {
        guard let database = Database(try integer(index)) else { throw .noDatabase }
        return database
    }
}

extension KeyState {
    fileprivate var expiry: Expiry { expiresAt.map { .at($0) } ?? .never }
}

extension RequestError {
    fileprivate static let sameKeyError = RequestError("ERR source and destination objects are the same")
}

extension DeleteKeys: SlicedWrite {
    var items: [Key] {
        get { keys }
        set { keys = newValue }
    }
    var workPerItem: Int { Work.lookUp + Work.write }

    package func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        try applyNextSlice(&progress, on: &rows, in: context)
    }
}
