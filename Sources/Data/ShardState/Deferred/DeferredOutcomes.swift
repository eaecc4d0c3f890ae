import DecreeCommands
import DecreeHashing
import DecreeRows

/// The outcomes of recently finished deferred commands, for nodes that missed them. Sessions do not have these outcomes: a session records
/// only that a command was deferred, so that later commands need not wait.
struct DeferredOutcomes: Sendable {
    struct StoredOutcome: Sendable {
        let slot: UInt64
        let id: CommandID
        /// The stamp of the step that finished the command.
        let stamp: UInt64
        /// The outcome's byte form.
        let outcome: Bytes
        let checksum: UInt64
    }

    private static let countMax: Int = 4096
    private static let bytesMax: Int = 8 << 20
    /// How long an outcome is kept. That is ample, since a node that awaits an outcome polls for it once a second.
    private static let retentionMilliseconds: UInt64 = 60_000

    /// The outcomes, sorted by stamp, and then by slot.
    private(set) var all: [StoredOutcome] = []

    var isEmpty: Bool { all.isEmpty }

    /// Adds outcomes, and evicts the oldest ones beyond the limits.
    mutating func add(_ more: [StoredOutcome]) {
        guard !more.isEmpty else { return }
        all += more.filter { $0.outcome.count <= Self.bytesMax }
        all.sort { ($0.stamp, $0.slot) < ($1.stamp, $1.slot) }
        var start = 0
        var byteCount = all.reduce(0) { $0 + $1.outcome.count }
        while all.count - start > Self.countMax || byteCount > Self.bytesMax {
            byteCount -= all[start].outcome.count
            start += 1
        }
        all.removeFirst(start)
    }

    mutating func evictExpired(at stamp: UInt64) { all.removeFirst(all.prefix { $0.stamp &+ Self.retentionMilliseconds < stamp }.count) }
}

/// The byte form: session, sequence and stamp, each u64, and the outcome to the end.
extension DeferredOutcomes.StoredOutcome {
    init(_ outcome: Outcome, of id: CommandID, slot: UInt64, stamp: UInt64) {
        let bytes = outcome.bytes
        self.init(slot: slot, id: id, stamp: stamp, outcome: bytes, checksum: Checksum.of(Self.bytes(id, stamp, bytes)))
    }

    init(slot: UInt64, bytes: Bytes) throws(CodingError) {
        self = try ByteReader.reading(bytes) { (reader) throws(CodingError) in
            let id = CommandID(session: SessionID(rawValue: try reader.read()), sequence: try reader.read())
            return Self(
                slot: slot, id: id, stamp: try reader.read(), outcome: try reader.read(raw: reader.remaining), checksum: Checksum.of(bytes))
        }
    }

    var bytes: Bytes { Self.bytes(id, stamp, outcome) }

    private static func bytes(_ id: CommandID, _ stamp: UInt64, _ outcome: Bytes) -> Bytes {
        var writer = ByteWriter(capacity: 24 + outcome.count)
        for number in [id.session.rawValue, id.sequence, stamp] { writer.write(number) }
        writer.write(raw: outcome)
        return writer.bytes
    }
}
