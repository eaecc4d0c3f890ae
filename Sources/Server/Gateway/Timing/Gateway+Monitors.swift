import DecreeRESP
import DecreeRows
import Synchronization

/// `MONITOR`: shows each command of this node's clients as it comes.
extension Gateway {
    func startMonitoring(_ client: ClientState) {
        // A transaction with `MONITOR` may be answered after its connection has closed.
        guard handlers[client.id] != nil else { return }
        shared.clients.withLock { _ = $0.monitors.insert(client.id) }
        sharedStateChanged()
    }

    func stopMonitoring(_ client: ClientState) {
        if hasMonitors, shared.clients.withLock({ $0.monitors.remove(client.id) }) != nil { sharedStateChanged() }
    }

    func show(_ arguments: Arguments, of client: ClientState) {
        let microseconds = wallClockMicroseconds()
        let fraction = String(1_000_000 + microseconds % 1_000_000).dropFirst()
        // Long arguments are shortened as in the slow log.
        let words = SlowLog.withoutSecrets(RequestCopies().copy(arguments).arguments).map(Self.quoted)
        let line =
            "\(microseconds / 1_000_000).\(fraction) [\(client.database.number) \(client.remoteAddress)] \(words.joined(separator: " "))"
        withClients { $0.send(.simple(line), to: $0.monitors) }
    }

    private static func quoted(_ bytes: [UInt8]) -> String {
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
