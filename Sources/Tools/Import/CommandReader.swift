import DecreeClusterFile
import DecreeRESP
import DecreeRows

/// Reads the commands of an AOF or of a replication stream. A transaction's commands are returned only once it is complete.
struct CommandReader {
    struct Command {
        let offset: Int
        let database: Int64
        let words: [Bytes]
    }

    /// The stream offset before which all commands have been returned. `database` is the one that is selected at this offset.
    private(set) var offset: Int
    private(set) var database: Int64

    private let name: String
    /// Returns some bytes starting at an offset, or none if no more are available yet.
    private let read: (Int) throws -> Bytes
    private var buffer: Bytes = []
    private var start: Int = 0
    /// The stream offset of `start`, and the database that is selected there.
    private var scanPosition: (offset: Int, database: Int64)
    private var scanner: RequestScanner
    private var transaction: [Command]?

    init(name: String, at offset: Int, database: Int64 = 0, read: @escaping (Int) throws -> Bytes) {
        (self.name, self.offset, self.database, self.read, scanPosition) = (name, offset, database, read, (offset, database))
        var limits = RequestScanner.Limits()
        limits.requestBytesMax = 1 << 30
        limits.argumentsMax = 1 << 30
        scanner = RequestScanner(limits: limits)
    }

    /// Returns the next command, or all commands of the next transaction. Nil if it is not complete yet.
    mutating func next() throws -> [Command]? {
        while case let begin = scanPosition.offset, let words = try nextWords() {
            var ready: [Command] = []
            switch words.first?.uppercasedText {
            case nil, "PING", "REPLCONF": break
            case "MULTI": transaction = transaction ?? []
            case "EXEC": ready = transaction.take() ?? []
            case "SELECT":
                guard words.count == 2, let number = words[1].integer else { throw damageFailure(at: begin, "SELECT has no number") }
                scanPosition.database = number
            default:
                let command = Command(offset: begin, database: scanPosition.database, words: words)
                if transaction?.append(command) == nil { ready = [command] }
            }
            guard transaction == nil else { continue }
            (offset, database) = scanPosition
            return ready
        }
        return nil
    }

    /// The words of the next command. Empty for an annotation or an empty line, and nil if the command is incomplete.
    private mutating func nextWords() throws -> [Bytes]? {
        while true {
            if start < buffer.count {
                guard "*#\n".utf8.contains(buffer[start]) else { throw damageFailure(at: scanPosition.offset, "no command begins there") }
                if let words = try scan() {
                    let isAnnotation = buffer[start] == UInt8(ascii: "#")
                    start += scanner.position
                    scanPosition.offset += scanner.position
                    scanner.reset()
                    return isAnnotation ? [] : words
                }
            }
            let more = try read(scanPosition.offset + buffer.count - start)
            guard !more.isEmpty else { return nil }
            if start > 0 {
                buffer = Bytes(buffer[start...])
                start = 0
            }
            buffer += more
        }
    }

    private mutating func scan() throws -> [Bytes]? {
        do { return try Self.scan(buffer[start...], &scanner) } catch {
            throw damageFailure(at: scanPosition.offset, (error as? ProtocolError)?.text ?? "\(error)")
        }
    }

    private static func scan(_ bytes: ArraySlice<UInt8>, _ scanner: inout RequestScanner) throws -> [Bytes]? {
        try bytes.withUnsafeBytes { bytes -> [Bytes]? in
            switch try scanner.scan(bytes) {
            case .incomplete: nil
            case .empty: []
            case .request: scanner.withArguments(in: bytes) { (0..<$0.count).map($0.copy) }
            }
        }
    }

    private func damageFailure(at offset: Int, _ reason: String) -> ExitFailure {
        .inputOutput("\(name) is damaged at byte \(offset): \(reason). Take another copy")
    }

    /// Splits a line into words as Redis does, respecting quotes.
    static func words(ofLine line: Substring) -> [String]? {
        var scanner = RequestScanner()
        return (try? scan(Bytes((line + "\n").utf8)[...], &scanner))?.map { String(decoding: $0, as: UTF8.self) }
    }
}

extension Bytes {
    /// The first 32 bytes in upper case, which is enough for the name of a command or an option.
    var uppercasedText: String { String(decoding: prefix(32).map(\.uppercased), as: UTF8.self) }
    var integer: Int64? { withUnsafeBytes { Int64(digits: $0) } }

    init(word: some CustomStringConvertible) { self.init(word.description.utf8) }
}
