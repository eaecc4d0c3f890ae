import DecreeRESP
import DecreeRows

extension DataCommand {
    fileprivate static func xgroup(
        _ name: String, arity: Int, _ access: KeyPositions.Access, since: String = "5.0.0", _ summary: String,
        parse: @escaping @Sendable (CommandRequest) throws -> ParsedCommand
    ) -> DataCommand {
        DataCommand(
            "xgroup|\(name)", arity: arity, access == .insert ? .slowWrite : [.write], keys: .run(2, 2, [.readWrite, access]), .stream,
            since: since, summary, parse: parse)
    }
}

/// Sets a consumer group's last delivered ID, or creates a group with that ID.
struct GroupSetID: WriteOperation {
    var key: Key = []
    var createsGroup: Bool = false
    /// The group's new last delivered ID. `.last` stands for the stream's last ID.
    var last: StreamID = .zero
    var entriesRead: Int64?
    var createsStream: Bool = false
    var group: Bytes = []

    static let commands: [DataCommand] = [
        .xgroup("create", arity: -5, .insert, "Creates a group.") { .write(try parse($0, createsGroup: true), .ok) },
        .xgroup("setid", arity: -5, .update, "Sets a group's last delivered ID.") {
            let change = try parse($0, createsGroup: false)
            return .write(change, .ok.withNoGroupError(group: change.group, of: change.key))
        },
    ]

    /// `XGROUP <CREATE | SETID> key group <id | $> [MKSTREAM] [ENTRIESREAD count]`
    private static func parse(_ request: CommandRequest, createsGroup: Bool) throws(RequestError) -> GroupSetID {
        var change = GroupSetID(key: try request.key(2), createsGroup: createsGroup)
        var options = request.options(from: 5)
        while let word = options.word() {
            switch word {
            case "MKSTREAM" where createsGroup: change.createsStream = true
            case "ENTRIESREAD":
                let count = try options.integer(from: -1, else: "ERR value for ENTRIESREAD must be positive or -1")
                change.entriesRead = count < 0 ? nil : count
            default: throw .syntax
            }
        }
        change.last = request.isWord(4, "$") ? .last : request.isWord(4, "-") ? .zero : try request.streamID(4)
        change.group = try request.value(3)
        return change
    }

    var code: OperationCode { .collection(createsGroup ? 97 : 98) }
    var name: String { createsGroup ? "group create" : "group set id" }
    var variants: [GroupSetID] { [GroupSetID(createsGroup: true), GroupSetID()] }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.streamID(&last)
        coder.optionalCount(&entriesRead)
        coder.flag(&createsStream)
        coder.string(&group)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        if !createsStream, try rows.collection(of: key, .stream) == nil { return .failed(.streamMissing) }
        let stream = try OpenCollection(key, .stream, in: rows)
        let existing = try OpenGroup(group, of: stream, in: rows)
        guard createsGroup == (existing == nil) else { return .failed(createsGroup ? .groupExists : .noGroup) }
        var open = existing ?? OpenGroup(adding: group, StreamGroup(last: .zero), to: stream)
        open.state.last = last == .last ? stream.header.streamState.last : last
        open.state.entriesRead = entriesRead.map { UInt64($0) }
        try open.save(in: &rows)
        try open.stream.writeHeader(in: &rows, slot: context.slot)
        return .done
    }

    func events(for key: Key) -> [KeyEvent] { [.stream(createsGroup ? "xgroup-create" : "xgroup-setid")] }

    var redisCommand: CommandText {
        let id: CommandText = last == StreamID.last ? "$" : "\(last.text)"
        let options: CommandText = "\("MKSTREAM", if: createsStream) \(option: "ENTRIESREAD", entriesRead)"
        return "XGROUP \(createsGroup ? "CREATE" : "SETID") \(key: key) \(group) \(id) \(options)"
    }
}

/// Removes a consumer group. Returns 1 if it existed.
struct GroupRemove: WriteOperation {
    var key: Key = []
    var group: Bytes = []

    static let commands: [DataCommand] = [
        .xgroup("destroy", arity: 4, .delete, "Deletes a group.") {
            .write(GroupRemove(key: try $0.key(2), group: try $0.value(3)), .integer)
        }
    ]

    var code: OperationCode { .collection(99) }
    var onlyRemoves: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.string(&group)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard let stream = try OpenCollection(existing: key, .stream, in: rows) else { return .failed(.streamMissing) }
        guard var open = try OpenGroup(group, of: stream, in: rows) else { return .integer(0) }
        try open.remove(from: &rows, context.rules)
        try open.stream.writeHeader(in: &rows, slot: context.slot)
        return .integer(1)
    }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        var open = try OpenGroup(group, at: key, in: rows)
        guard try open?.drainPending(of: nil, &progress, in: &rows, slot: context.slot) ?? true else { return nil }
        return try apply(to: &rows, in: context)
    }

    func events(for key: Key) -> [KeyEvent] { [.stream("xgroup-destroy")] }

    var redisCommand: CommandText { "XGROUP DESTROY \(key: key) \(group)" }
}

/// Creates a consumer and returns 1 if it is new, or removes a consumer and returns its number of pending entries.
struct ConsumerChange: WriteOperation {
    var key: Key = []
    var removesConsumer: Bool = false
    var group: Bytes = []
    var consumer: Bytes = []

    static let commands: [DataCommand] = [
        .xgroup("createconsumer", arity: 5, .insert, since: "6.2.0", "Creates a consumer.") { try parse($0, removesConsumer: false) },
        .xgroup("delconsumer", arity: 5, .delete, "Deletes a consumer and its pending entries.") {
            try parse($0, removesConsumer: true)
        },
    ]

    private static func parse(_ request: CommandRequest, removesConsumer: Bool) throws -> ParsedCommand {
        let change = try ConsumerChange(
            key: request.key(2), removesConsumer: removesConsumer, group: request.value(3), consumer: request.value(4))
        return .write(change, ReplyForm.integer.withNoGroupError(group: change.group, of: change.key))
    }

    var code: OperationCode { .collection(removesConsumer ? 101 : 100) }
    var name: String { removesConsumer ? "consumer remove" : "consumer create" }
    var variants: [ConsumerChange] { [ConsumerChange(), ConsumerChange(removesConsumer: true)] }
    var onlyRemoves: Bool { removesConsumer }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.string(&group)
        coder.string(&consumer)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard let stream = try OpenCollection(existing: key, .stream, in: rows) else { return .failed(.streamMissing) }
        guard var open = try OpenGroup(group, of: stream, in: rows) else { return .failed(.noGroup) }
        var count: UInt64 = 1
        if removesConsumer {
            count = try open.removeConsumer(consumer, from: &rows)
            try open.save(in: &rows)
        } else {
            guard try rows.element(StreamSubkey.consumer(consumer, of: group), of: stream.header) == nil else { return .integer(0) }
            try open.changeConsumer(consumer, in: &rows) { _ in }
        }
        try open.stream.writeHeader(in: &rows, slot: context.slot)
        return .count(count)
    }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        var open = removesConsumer ? try OpenGroup(group, at: key, in: rows) : nil
        guard try open?.drainPending(of: consumer, &progress, in: &rows, slot: context.slot) ?? true else { return nil }
        let outcome = try apply(to: &rows, in: context)
        return if case .integer(let count) = outcome { .integer(count + Int64(progress.count)) } else { outcome }
    }

    func events(for key: Key) -> [KeyEvent] { [.stream(removesConsumer ? "xgroup-delconsumer" : "xgroup-createconsumer")] }

    var redisCommand: CommandText { "XGROUP \(removesConsumer ? "DELCONSUMER" : "CREATECONSUMER") \(key: key) \(group) \(consumer)" }
}
