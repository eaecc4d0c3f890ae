import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import NIOCore

/// The section kinds of the messages between a shard's client on one node and the shard's leader on another, with their wire format:
///
///     propose       session u64, sequence u64, previous u64, length u32, command (the byte form of `SessionCommand`)
///     outcome       session u64, sequence u64, then the byte form of `Outcome` to the section's end
///     refused       session u64, sequence u64, reason u8 (1 not leader, 2 busy, 3 disk full), and for 1: leader u16, 0 if unknown
///     waiting       session u64, sequence u64; like level, it exists from version 5 on
///     level         the feature level u16
///     query         token u64, from version 5 on an optional connection u64, from version 6 on an optional vote (ballot's round u64,
///                   incarnation u64), then the byte form of `Query` to the section's end
///     answer        token u64, then the byte form of `Outcome` to the section's end
///     queryRefused  token u64, then as in refused
///     snapshotWanted       at least u64, slot u64, offset u64, and from version 4 on the feature level that the sender supports u16
///     logStartWanted       the same from a witness; it exists from version 4 on
///     snapshotChunk        slot u64, bytes of the whole u64, hash of the whole u64, offset u64, then the chunk to the section's end
///     snapshotUnavailable, snapshotInProgress   nothing
///     replicaIsOpening     nothing; it exists from version 6 on
///     tableHash            slot u64, hash u64, and from version 4 on whether the table is a copy u8
///     rowsHashWanted       slot u64; like rowsHash, it exists from version 4 on
///     rowsHash             slot u64, hash u64, whether the table is a copy u8
///     answerTooLarge       token u64, bytes of the answer u64
///     noReplica, leads, changesWanted   nothing; like changes, they exist from version 4 on
///     changes              number u64, then nothing if any key may have changed, or the byte form of `KeyChanges` to the section's end
///
/// These numbers are part of the wire format, so they must never be reused.
enum ServiceMessageKind: UInt8 {
    case propose = 32
    case outcome = 33
    case refused = 34
    case query = 35
    case answer = 36
    case queryRefused = 37
    case snapshotWanted = 38
    case snapshotChunk = 39
    case snapshotUnavailable = 40
    case tableHash = 41
    case answerTooLarge = 42
    case rowsHashWanted = 43
    case rowsHash = 44
    case noReplica = 45
    case leads = 46
    case changesWanted = 47
    case changes = 48
    case logStartWanted = 49
    case waiting = 50
    case level = 51
    case snapshotInProgress = 52
    case replicaIsOpening = 53
}

extension ServiceMessage {
    var kind: ServiceMessageKind {
        switch self {
        case .propose: .propose
        case .outcome: .outcome
        case .refused: .refused
        case .waiting: .waiting
        case .level: .level
        case .query: .query
        case .answer: .answer
        case .queryRefused: .queryRefused
        case .snapshotWanted(let request): request.isFromWitness ? .logStartWanted : .snapshotWanted
        case .snapshotChunk: .snapshotChunk
        case .snapshotUnavailable: .snapshotUnavailable
        case .snapshotInProgress: .snapshotInProgress
        case .tableHash: .tableHash
        case .answerTooLarge: .answerTooLarge
        case .rowsHashWanted: .rowsHashWanted
        case .rowsHash: .rowsHash
        case .noReplica: .noReplica
        case .replicaIsOpening: .replicaIsOpening
        case .leads: .leads
        case .changesWanted: .changesWanted
        case .changes: .changes
        }
    }

    /// Whether a peer that speaks this wire version knows the message. It would close a stream that brings any other.
    package func exists(in version: UInt8) -> Bool { kind != .replicaIsOpening || version >= WireVersion.withRounds }

    func write(to bytes: inout ByteBuffer, version: UInt8) {
        switch self {
        case .propose(let session, let sequence, let previous, let command):
            bytes.writeMultipleIntegers(session.rawValue, sequence, previous, endianness: .little)
            bytes.writeByteString(command)
        case .outcome(let session, let sequence, let outcome):
            bytes.writeMultipleIntegers(session.rawValue, sequence, endianness: .little)
            bytes.writeBytes(outcome.bytes)
        case .refused(let session, let sequence, let reason):
            bytes.writeMultipleIntegers(session.rawValue, sequence, endianness: .little)
            reason.write(to: &bytes)
        case .waiting(let session, let sequence): bytes.writeMultipleIntegers(session.rawValue, sequence, endianness: .little)
        case .level(let level): bytes.writeLittleEndian(level)
        case .query(let token, let query, let connection, let vote):
            bytes.writeLittleEndian(token)
            if version > WireVersion.first {
                bytes.writeFlag(connection != nil)
                if let connection { bytes.writeLittleEndian(connection) }
            }
            if version >= WireVersion.withRounds { vote.writeOptional(to: &bytes) }
            bytes.writeBytes(query.bytes)
        case .answer(let token, let outcome):
            bytes.writeLittleEndian(token)
            bytes.writeBytes(outcome.bytes)
        case .queryRefused(let token, let reason):
            bytes.writeLittleEndian(token)
            reason.write(to: &bytes)
        case .snapshotWanted(let request):
            bytes.writeMultipleIntegers(request.atLeast, request.slot, request.offset, endianness: .little)
            FeatureLevel(rawValue: request.supportedLevel).write(to: &bytes, version: version)
        case .snapshotChunk(let chunk):
            bytes.writeMultipleIntegers(chunk.slot, chunk.byteCount, chunk.hash, chunk.offset, endianness: .little)
            bytes.writeBytes(chunk.bytes)
        case .snapshotUnavailable, .snapshotInProgress, .noReplica, .replicaIsOpening, .leads, .changesWanted: break
        case .changes(let number, let changes):
            bytes.writeLittleEndian(number)
            if let changes { bytes.writeBytes(changes.bytes) }
        case .tableHash(let slot, let hash, let isCopy):
            bytes.writeMultipleIntegers(slot, hash, endianness: .little)
            if version > WireVersion.first { bytes.writeFlag(isCopy) }
        case .rowsHashWanted(let slot): bytes.writeLittleEndian(slot)
        case .rowsHash(let slot, let hash, let isCopy):
            bytes.writeMultipleIntegers(slot, hash, endianness: .little)
            bytes.writeFlag(isCopy)
        case .answerTooLarge(let token, let byteCount): bytes.writeMultipleIntegers(token, byteCount, endianness: .little)
        }
    }

    init(kind: ServiceMessageKind, from reader: inout BodyReader) throws(WireError) {
        switch kind {
        case .propose:
            self = .propose(
                session: SessionID(rawValue: try reader.integer()), sequence: try reader.integer(), previous: try reader.integer(),
                command: try reader.byteString())
        case .outcome:
            self = .outcome(
                session: SessionID(rawValue: try reader.integer()), sequence: try reader.integer(),
                try reader.rest("outcome", Outcome.init(bytes:)))
        case .refused:
            self = .refused(
                session: SessionID(rawValue: try reader.integer()), sequence: try reader.integer(), try Refusal(from: &reader))
        case .waiting: self = .waiting(session: SessionID(rawValue: try reader.integer()), sequence: try reader.integer())
        case .level: self = .level(try reader.integer())
        case .query:
            let token: UInt64 = try reader.integer()
            let hasConnection = reader.version > WireVersion.first ? try reader.flag() : false
            let connection: UInt64? = hasConnection ? try reader.integer() : nil
            let vote = reader.version >= WireVersion.withRounds ? try QueryVote?.readOptional(from: &reader) : nil
            self = .query(token: token, try reader.rest("query", Query.init(bytes:)), connection: connection, vote: vote)
        case .answer: self = .answer(token: try reader.integer(), try reader.rest("outcome", Outcome.init(bytes:)))
        case .queryRefused: self = .queryRefused(token: try reader.integer(), try Refusal(from: &reader))
        case .snapshotWanted, .logStartWanted:
            let atLeast = try reader.number()
            let slot = try reader.number()
            let offset = try reader.number()
            let level = try FeatureLevel(from: &reader)
            self = .snapshotWanted(
                SnapshotRequest(
                    atLeast: atLeast, slot: slot, offset: offset, supportedLevel: level.rawValue, isFromWitness: kind == .logStartWanted))
        case .snapshotChunk:
            self = .snapshotChunk(
                SnapshotChunk(
                    slot: try reader.number(), byteCount: try reader.number(), hash: try reader.integer(), offset: try reader.number(),
                    bytes: reader.rest()))
        case .snapshotUnavailable: self = .snapshotUnavailable
        case .snapshotInProgress: self = .snapshotInProgress
        case .tableHash:
            self = .tableHash(
                slot: try reader.number(), hash: try reader.integer(),
                isCopy: reader.version > WireVersion.first ? try reader.flag() : false)
        case .rowsHashWanted: self = .rowsHashWanted(slot: try reader.number())
        case .rowsHash: self = .rowsHash(slot: try reader.number(), hash: try reader.integer(), isCopy: try reader.flag())
        case .answerTooLarge: self = .answerTooLarge(token: try reader.integer(), byteCount: try reader.integer())
        case .noReplica: self = .noReplica
        case .replicaIsOpening: self = .replicaIsOpening
        case .leads: self = .leads
        case .changesWanted: self = .changesWanted
        case .changes:
            let number: UInt64 = try reader.integer()
            self = .changes(number: number, try reader.remaining == 0 ? nil : reader.rest("changes", KeyChanges.init(bytes:)))
        }
    }
}

extension QueryVote: WireCoded {
    func write(to bytes: inout ByteBuffer) { bytes.writeMultipleIntegers(ballotRound, incarnation, endianness: .little) }

    init(from reader: inout BodyReader) throws(WireError) { self.init(ballotRound: try reader.number(), incarnation: try reader.integer()) }
}

extension Refusal: WireCoded {
    func write(to bytes: inout ByteBuffer) {
        switch self {
        case .notLeader(let leader):
            bytes.writeInteger(1 as UInt8)
            bytes.writeLittleEndian(leader ?? 0)
        case .busy: bytes.writeInteger(2 as UInt8)
        case .diskFull: bytes.writeInteger(3 as UInt8)
        }
    }

    init(from reader: inout BodyReader) throws(WireError) {
        switch try reader.integer(as: UInt8.self) {
        case 1:
            let leader: UInt16 = try reader.integer()
            self = .notLeader(leader == 0 ? nil : leader)
        case 2: self = .busy
        case 3: self = .diskFull
        default: throw .malformed("reason of a refusal")
        }
    }
}

extension BodyReader {
    /// Decodes the remaining bytes, which have an encoding of their own.
    fileprivate mutating func rest<Value>(_ name: String, _ decode: ([UInt8]) throws -> Value) throws(WireError) -> Value {
        do { return try decode(rest()) } catch { throw .malformed("\(name): \(error)") }
    }
}
