package import DecreeCommands
package import DecreeRows

/// A command that goes through the log. `SessionCommand` describes the byte form. Large cases are boxed, so that copies are cheap.
package enum Mutation: Sendable {
    case write(AnyWrite)
    case shared(SharedWrites)
    indirect case transaction(Transaction)
    /// A script or transaction for the leader to run. The leader proposes its effects in its place; in the log, this case does nothing.
    indirect case procedure(Procedure)
    indirect case changeLibraries(LibraryChange)
    indirect case transfer(TransferCommand)
    indirect case twoPhase(TwoPhaseCommand)
    /// Removes those of `keys` that have expired. With no keys, it only advances the log's time. The leader proposes it, without a session.
    /// Keys that a deferred command or a transaction is using are skipped with `skipsUsed` (feature level 4), and otherwise waited for.
    indirect case removeExpired(keys: [Key], skipsUsed: Bool = false)
    /// Cancels those of the listed deferred commands that have not started and wait only for locks. A node sends this for overdue commands.
    case cancel([CommandID])
    /// Assigns versions to keys that `WATCH` found absent, and returns the versions. The leader proposes it.
    case watchAbsent(keys: [Key])
    /// Advances the deferred commands by about `workMax` units of `Work`. The leader proposes it, without a session. With `unlocksFlushes`
    /// (feature level 4), running flushes first release their locks, so that other commands need not wait until the rows are deleted.
    case step(workMax: UInt16, unlocksFlushes: Bool = false)
    /// Sets the shard's time back to `wallTime`, and returns the difference in milliseconds. A client sends 0. If the wall clocks of a
    /// quorum agree, the leader fills in their time.
    case resetClock(wallTime: UInt64)
    /// Opens the session that the command itself names. `timeToLive` is in milliseconds of the log's stamps.
    case openSession(timeToLive: UInt64)
    /// Renews the session. From feature level 7 on, `unanswered` may list all earlier sequence numbers that still await an answer, in
    /// ascending order. The session then drops the outcomes of all others, which it would otherwise keep behind a waiting command.
    case keepSession(unanswered: [UInt64] = [])
    /// A quorum's tables had this hash at this slot. A replica whose table had another hash has diverged, and rebuilds its table.
    indirect case compareTables(slot: UInt64, hash: UInt64)
    /// Like `compareTables`, but `hash` covers only the table's rows, and `slot` may be any recent slot.
    indirect case compareRows(slot: UInt64, hash: UInt64)

    package static func write(_ operation: some WriteOperation) -> Mutation { .write(operation.typeErased) }

    /// The kind bytes of mutations, except for those that `OperationCode.kind` and `TwoPhaseCommand.Kind` define.
    enum Kind: UInt8 {
        case openSession = 7
        case keepSession = 8
        case compareTables = 9
        case compareRows = 11
        case removeExpired = 22
        case transaction = 24
        case procedure = 25
        case changeLibraries = 26
        /// A write to a collection. The next byte is the operation's number (`OperationCode.collection`).
        case collection = 27
        case transfer = 28
        case watchAbsent = 32
        case step = 34
        case stepUnlockingFlushes = 42
        case resetClock = 43
        case removeExpiredSkippingUsed = 44
        case cancel = 45
        case shared = 46
    }

    /// Whether it is a client's write or transaction within one shard.
    package var isFromClient: Bool {
        switch self {
        case .write, .shared, .transaction: true
        default: false
        }
    }

    var kind: UInt8 {
        switch self {
        case .write(let write): write.code.kind(ofCollections: Kind.collection.rawValue)
        case .shared: Kind.shared.rawValue
        case .transaction: Kind.transaction.rawValue
        case .procedure: Kind.procedure.rawValue
        case .changeLibraries: Kind.changeLibraries.rawValue
        case .transfer: Kind.transfer.rawValue
        case .twoPhase(let step): step.kind.rawValue
        case .removeExpired(_, let skipsUsed): (skipsUsed ? Kind.removeExpiredSkippingUsed : Kind.removeExpired).rawValue
        case .cancel: Kind.cancel.rawValue
        case .watchAbsent: Kind.watchAbsent.rawValue
        case .step(_, let unlocksFlushes): (unlocksFlushes ? Kind.stepUnlockingFlushes : Kind.step).rawValue
        case .resetClock: Kind.resetClock.rawValue
        case .openSession: Kind.openSession.rawValue
        case .keepSession: Kind.keepSession.rawValue
        case .compareTables: Kind.compareTables.rawValue
        case .compareRows: Kind.compareRows.rawValue
        }
    }

    /// The feature level that a group needs before this command may enter its log. An older replica would halt on it.
    package var neededLevel: UInt16 {
        switch self {
        case .write(let write): write.code.level
        case .transaction(let transaction): transaction.neededLevel
        case .transfer(let command): command.neededLevel
        case .twoPhase(.prepare(let prepare)): prepare.transaction.neededLevel
        case .openSession, .keepSession, .procedure, .changeLibraries, .compareTables, .compareRows, .removeExpired, .watchAbsent,
            .twoPhase,
            .step, .resetClock, .cancel, .shared:
            0
        }
    }

    package var keys: CommandKeys {
        switch self {
        case .write(let write): write.routedKeys
        case .shared(let shared): .several(shared.keys)
        case .transaction(let transaction): transaction.keys
        case .twoPhase(let step): step.keys
        case .procedure(let procedure): procedure.keys.isEmpty ? .none : .several(procedure.keys)
        case .removeExpired(let keys, _), .watchAbsent(let keys): .several(keys)
        case .changeLibraries, .transfer, .step, .resetClock, .cancel, .openSession, .keepSession, .compareTables, .compareRows: .none
        }
    }

    /// The key that the ledger's views show for the command. Empty if there is none.
    var firstKey: Key {
        switch self {
        case .write(let write): write.firstKey
        case .transaction(let transaction): transaction.firstWrittenKey
        case .twoPhase(let step): step.firstKey
        case .procedure(let procedure): procedure.keys.first ?? []
        case .removeExpired(let keys, _): keys.first ?? []
        case .shared, .changeLibraries, .transfer, .watchAbsent, .step, .resetClock, .cancel, .openSession, .keepSession, .compareTables,
            .compareRows:
            []
        }
    }

    /// False for commands that free disk space or need none. A leader accepts those while a disk is full.
    package var needsDiskSpace: Bool {
        switch self {
        case .write(let write): !write.operation.onlyRemoves
        case .shared(let shared): !shared.writes.allSatisfy(\.operation.onlyRemoves)
        case .transaction(let transaction): !transaction.isReadOnly
        case .twoPhase(let step): step.needsDiskSpace
        case .procedure, .changeLibraries: true
        case .transfer(let command): command.needsDiskSpace
        case .removeExpired, .watchAbsent, .step, .resetClock, .cancel, .openSession, .keepSession, .compareTables, .compareRows: false
        }
    }

    /// Whether the mutation is or contains a flush, which removes keys without naming them.
    package var isFlush: Bool {
        if case .write(let write) = self { return write.isFlush }
        if case .transaction(let transaction) = self { return transaction.commands.contains { $0.write?.isFlush ?? false } }
        return false
    }

    /// Whether the mutation is a flush, or the two-phase prepare of a transaction with a flush.
    package var isOrPreparesFlush: Bool {
        if case .twoPhase(.prepare(let prepare)) = self { Mutation.transaction(prepare.transaction).isFlush } else { isFlush }
    }

    /// The keyspace notifications for a key that the mutation wrote or removed.
    package func events(of key: Key, isRemoved: Bool, at time: UInt64) -> [KeyEvent] {
        switch self {
        case .write(let write): return write.operation.events(of: key, isRemoved: isRemoved, at: time)
        case .transaction(let transaction):
            let last = transaction.writes.last { $0.keyUses.contains { $0.key == key && $0.access.contains(.write) } }
            return last.map { $0.events(of: key, isRemoved: isRemoved, at: time) } ?? [isRemoved ? .del : .string("set")]
        case .removeExpired: return [isRemoved ? KeyEvent("expired", "x") : .hash("hexpired")]
        // These cause no notification. A key that moves to another shard is unchanged for clients, and shared writes report individually.
        case .transfer, .shared, .twoPhase, .procedure, .changeLibraries, .watchAbsent, .step, .resetClock, .cancel, .openSession,
            .keepSession, .compareTables, .compareRows:
            return []
        }
    }

    /// The approximate size of the byte form.
    package var byteCount: Int {
        switch self {
        case .write(let write): write.byteCount
        case .shared(let shared): shared.byteCount
        case .transaction(let transaction): transaction.byteCount + 8
        case .procedure(let procedure): procedure.byteCount
        case .changeLibraries(let change): change.byteCount
        case .transfer(let command): command.byteCount
        case .twoPhase(let step): step.byteCount
        case .removeExpired(let keys, _), .watchAbsent(let keys): keys.reduce(13) { $0 + $1.count + 3 }
        case .cancel(let ids): 16 * ids.count + 8
        case .keepSession(let unanswered): 8 * unanswered.count + 16
        case .openSession, .compareTables, .compareRows, .step, .resetClock: 16
        }
    }

    /// Writes what follows the kind and the first key.
    func writeRest(to writer: inout ByteWriter) {
        switch self {
        case .write(let write): write.operation.writeRest(to: &writer)
        case .shared(let shared): shared.write(to: &writer)
        case .transaction(let transaction): transaction.write(to: &writer)
        case .procedure(let procedure): procedure.write(to: &writer)
        case .changeLibraries(let change): change.write(to: &writer)
        case .transfer(let command): command.write(to: &writer)
        case .twoPhase(let step): step.write(to: &writer)
        case .removeExpired(let keys, _):
            writer.writeVarint(UInt64(keys.count))
            for key in keys.dropFirst() { writer.write(counted: key) }
        case .watchAbsent(let keys): writer.write(list: keys)
        case .openSession(let timeToLive): writer.write(timeToLive)
        case .keepSession(let unanswered): if !unanswered.isEmpty { writer.write(list: unanswered) { $0.write($1) } }
        case .cancel(let ids):
            writer.write(list: ids) { writer, id in
                writer.write(id.session.rawValue)
                writer.write(id.sequence)
            }
        case .step(let workMax, _): writer.write(workMax)
        case .resetClock(let wallTime): writer.write(wallTime)
        case .compareTables(let slot, let hash), .compareRows(let slot, let hash):
            writer.write(slot)
            writer.write(hash)
        }
    }

    init(kind: UInt8, firstKey: Key, restFrom reader: inout ByteReader) throws(CodingError) {
        switch Kind(rawValue: kind) {
        case nil, .collection:
            guard let kind = TwoPhaseCommand.Kind(rawValue: kind) else {
                self = .write(try Self.write(kind: kind, firstKey: firstKey, restFrom: &reader))
                return
            }
            self = .twoPhase(try TwoPhaseCommand(kind, from: &reader))
        case .shared: self = .shared(try SharedWrites(from: &reader))
        case .transaction: self = .transaction(try Transaction(from: &reader))
        case .procedure: self = .procedure(try Procedure(from: &reader))
        case .changeLibraries: self = .changeLibraries(try LibraryChange(from: &reader))
        case .transfer: self = .transfer(try TransferCommand(from: &reader))
        case .cancel:
            self = .cancel(
                try reader.readList { (item) throws(CodingError) in
                    CommandID(session: SessionID(rawValue: try item.read()), sequence: try item.read())
                })
        case .removeExpired, .removeExpiredSkippingUsed:
            let count = try reader.readVarint()
            var keys = count == 0 ? [] : [firstKey]
            while keys.count < count { keys.append(try reader.readCounted()) }
            self = .removeExpired(keys: keys, skipsUsed: kind == Kind.removeExpiredSkippingUsed.rawValue)
        case .watchAbsent: self = .watchAbsent(keys: try reader.readList())
        case .openSession: self = .openSession(timeToLive: try reader.read())
        case .keepSession:
            let hasList = reader.remaining > 0
            let unanswered = hasList ? try reader.readList { (item) throws(CodingError) in try item.read(UInt64.self) } : []
            guard hasList != unanswered.isEmpty, zip(unanswered, unanswered.dropFirst()).allSatisfy(<) else {
                throw .malformed("the unanswered commands of a session")
            }
            self = .keepSession(unanswered: unanswered)
        case .step: self = .step(workMax: try reader.read())
        case .stepUnlockingFlushes: self = .step(workMax: try reader.read(), unlocksFlushes: true)
        case .resetClock: self = .resetClock(wallTime: try reader.read())
        case .compareTables: self = .compareTables(slot: try reader.read(), hash: try reader.read())
        case .compareRows: self = .compareRows(slot: try reader.read(), hash: try reader.read())
        }
        guard self.firstKey == firstKey else { throw .malformed("the first key of a command") }
    }

    /// Decodes a client's write. Throws for any other kind.
    static func write(kind: UInt8, firstKey: Key, restFrom reader: inout ByteReader) throws(CodingError) -> AnyWrite {
        let isCollection = kind == Kind.collection.rawValue
        let number = isCollection ? try reader.read(UInt8.self) : kind
        guard let blank = Catalog.write(number, isCollection: isCollection) else { throw .unknownKind(number) }
        return try blank.operation.decodedRest(from: &reader, key: firstKey)
    }
}

extension Mutation: Hashable {
    package static func == (left: Mutation, right: Mutation) -> Bool {
        switch (left, right) {
        case (.write(let left), .write(let right)): left.operation.isEqual(to: right.operation)
        case (.shared(let left), .shared(let right)): left.writes.elementsEqual(right.writes) { $0.operation.isEqual(to: $1.operation) }
        case (.transaction(let left), .transaction(let right)): left == right
        case (.procedure(let left), .procedure(let right)): left == right
        case (.changeLibraries(let left), .changeLibraries(let right)): left == right
        case (.transfer(let left), .transfer(let right)): left == right
        case (.twoPhase(let left), .twoPhase(let right)): left == right
        case (.removeExpired(let a, let b), .removeExpired(let c, let d)): (a, b) == (c, d)
        case (.cancel(let left), .cancel(let right)): left == right
        case (.watchAbsent(let left), .watchAbsent(let right)): left == right
        case (.openSession(let left), .openSession(let right)): left == right
        case (.compareTables(let a, let b), .compareTables(let c, let d)), (.compareRows(let a, let b), .compareRows(let c, let d)):
            (a, b) == (c, d)
        case (.keepSession(let left), .keepSession(let right)): left == right
        case (.step(let a, let b), .step(let c, let d)): (a, b) == (c, d)
        case (.resetClock(let left), .resetClock(let right)): left == right
        default: false
        }
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(kind)
        hasher.combine(firstKey)
    }
}
