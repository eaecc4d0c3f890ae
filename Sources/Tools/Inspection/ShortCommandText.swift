import DecreeCommands

/// Formats commands as one line of limited length. The line begins with a command's name, so that it can be searched.
package enum ShortCommandText {
    private static let lengthMax = 200

    package static func of(_ commands: some Sequence<String>) -> String {
        let lines = commands.prefix(lengthMax).flatMap {
            $0.trimmingPrefix(CommandText.truncationMarker).utf8.split(separator: UInt8(ascii: "\n"))
        }
        let shown = [UInt8](lines.joined(separator: "; ".utf8).prefix(lengthMax))
        return String(decoding: shown, as: UTF8.self) + (shown.count == lengthMax ? "…" : "")
    }
}
