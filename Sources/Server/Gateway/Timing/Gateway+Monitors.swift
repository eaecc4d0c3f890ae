import DecreeRESP
import DecreeRows
import DecreeScripting
import DecreeShardState
import Synchronization

extension Gateway {
    func startMonitoring(_ client: ClientState) {
        // Ignore a client that has left: `MONITOR` inside a transaction may get here after its connection has closed.
        guard handlersByClientID[client.id] != nil else { return }
        shared.clients.withLock { _ = $0.monitorClientIDs.insert(client.id) }
        sharedStateChanged()
    }

    func stopMonitoring(_ client: ClientState) {
        if hasMonitors, shared.clients.withLock({ $0.monitorClientIDs.remove(client.id) }) != nil { sharedStateChanged() }
    }

    func sendToMonitors(_ arguments: Arguments, of client: ClientState) {
        sendToMonitors(Self.monitorLine(of: arguments, in: client.database, from: client.remoteAddress))
    }

    var procedureNotesToRequest: Procedure.RequestedNotes { hasMonitors ? [.run, .calls] : .run }

    func sendScriptCommandsToMonitors(from answer: ProcedureReply) {
        guard hasMonitors else { return }
        for line in answer.calls.split(separator: UInt8(ascii: "\n")) { sendToMonitors(String(decoding: line, as: UTF8.self)) }
    }

    private func sendToMonitors(_ line: String) {
        let microseconds = wallClockMicroseconds()
        let fraction = String(1_000_000 + microseconds % 1_000_000).dropFirst()
        withClientDirectory { $0.send(.simple("\(microseconds / 1_000_000).\(fraction) \(line)"), to: $0.monitorClientIDs) }
    }

    static func monitorLine(of arguments: Arguments, in database: Database, from source: String) -> String {
        // Long arguments are shortened as in the slow log.
        let words = SlowLog.withoutSecrets(SlowLogRequestBuffer().storeTruncatedCopy(arguments).arguments).map(quotedAndEscaped)
        return "[\(database.number) \(source)] \(words.joined(separator: " "))"
    }

    private static func quotedAndEscaped(_ bytes: [UInt8]) -> String {
        var text = "\""
        for byte in bytes {
            switch byte {
            case UInt8(ascii: "\\"), UInt8(ascii: "\""): text += "\\" + String(UnicodeScalar(byte))
            case UInt8(ascii: "\n"): text += "\\n"
            case UInt8(ascii: "\r"): text += "\\r"
            case UInt8(ascii: "\t"): text += "\\t"
            case 0x20..<0x7F: text += String(UnicodeScalar(byte))
            default: text += "\\x" + String(0x100 + Int(byte), radix: 16).dropFirst()
            }
        }
        return text + "\""
    }
}
