import DecreeClusterFile
import DecreePaxos
import DecreeRows
import Foundation

/// Prints a key's changes as they are found. It joins the writes of one entry, and leaves out those that find no key and leave none.
final class HistoryOutput {
    private static let bufferBytes = 32 << 10

    /// Sentences on how far the history reaches, and on what it lacks.
    var notes: [String] = []
    private var format: any HistoryFormat
    private var buffer: Bytes = []
    /// Further writes of the same entry may follow it.
    private var open: HistoryLine?
    /// Whether the key is known not to have existed before `open`.
    private var wasAbsent = false

    init(_ format: any HistoryFormat) { self.format = format }

    var hasBegun: Bool { open != nil }

    func add(_ line: HistoryLine) throws {
        guard open?.slot == line.slot, open?.shard == line.shard, open?.cause == line.cause, var joined = open.take() else {
            try close()
            return open = line
        }
        joined.commands += line.commands
        joined.value = line.value.map { joined.value?.followed(by: $0) ?? $0 }
        open = joined
    }

    func finish() throws {
        try close()
        buffer += try format.ending(notes: notes).utf8
        try flush()
    }

    private func close() throws {
        guard let line = open.take() else { return }
        let isAbsent = line.value?.isAbsent == true
        if exchange(&wasAbsent, with: isAbsent) || line.cause == .snapshot && !format.hasLines, isAbsent { return }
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
