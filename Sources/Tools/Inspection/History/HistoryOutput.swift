import DecreeClusterFile
import DecreePaxos
import DecreeRows
import Foundation

/// Prints a key's changes as they are found. It merges the writes of one transaction, and omits those that leave an absent key absent.
final class HistoryOutput {
    private static let bufferBytes = 32 << 10

    /// Notes on how far back the history reaches, and on what it lacks.
    var notes: [String] = []
    /// Whether changes that the logs should contain are missing. Changes before the start of the logs do not count.
    private(set) var hasGaps = false
    private var format: any HistoryFormat
    private var buffer: Bytes = []
    /// The newest line, which is not printed yet, since further writes of the same entry may still be merged into it.
    private var pendingLine: HistoryLine?
    /// Whether the key is known not to have existed before `pendingLine`.
    private var wasAbsent = false
    /// The shard and slot at which the last command before `pendingLine` took effect.
    private var lastEffectPosition: (shard: String, slot: Slot)?
    private var lastCommand: (slot: Slot, hasWaited: Bool)?

    /// Changes before this time are omitted. In milliseconds since 1970.
    private let since: UInt64

    init(_ format: any HistoryFormat, since: UInt64) {
        self.format = format
        self.since = since
    }

    var hasAnyLine: Bool { pendingLine != nil }

    func add(_ line: HistoryLine) throws {
        guard pendingLine?.name == line.name, pendingLine?.cause == line.cause, var joined = pendingLine.take() else {
            try emitPendingLine()
            return pendingLine = line
        }
        joined.commands += line.commands
        joined.appliedAt = line.appliedAt
        joined.value = line.value.map { joined.value?.followed(by: $0) ?? $0 }
        pendingLine = joined
    }

    func note(gaps: [String]) {
        notes += gaps
        hasGaps = hasGaps || !gaps.isEmpty
    }

    func finish() throws {
        try emitPendingLine()
        buffer += try format.ending(notes: notes).utf8
        try flush()
    }

    private func emitPendingLine() throws {
        guard var line = pendingLine.take() else { return }
        if line.cause == .snapshot || line.shard != lastEffectPosition?.shard { lastEffectPosition = nil }
        let isAbsent = line.value?.isAbsent == true
        if exchange(&wasAbsent, with: isAbsent) || line.cause == .snapshot && !format.hasLines, isAbsent { return }
        if line.cause == .command {
            let last = lastEffectPosition?.slot ?? .none
            let neighbour = line.position != nil && lastEffectPosition != nil && lastCommand?.slot == line.slot ? lastCommand : nil
            line.hasWaited = neighbour?.hasWaited ?? (line.slot <= last)
            lastCommand = (line.slot, line.hasWaited)
            lastEffectPosition = (line.shard, max(last, line.appliedAt ?? line.slot))
        }
        guard line.time >= since else { return }
        buffer += try format.text(of: line).utf8
        if buffer.count >= Self.bufferBytes { try flush() }
    }

    private func flush() throws { try OutputFile.write(exchange(&buffer, with: []), to: STDOUT_FILENO, named: "standard output") }
}

protocol HistoryFormat {
    var hasLines: Bool { get }
    mutating func text(of line: HistoryLine) throws -> String
    func ending(notes: [String]) throws -> String
}
