/// What a witness gets instead of a snapshot: a chosen slot after which its log begins, and the configurations and settings up to there.
package struct WitnessLogStart: Hashable, Sendable {
    package let slot: Slot
    /// The configurations chosen up to `slot`, ascending. Never empty.
    package private(set) var configurations: [ChosenConfiguration] = []
    package private(set) var settings: [ChosenSettings] = []
}

/// The encoding: slot u64; then for each configuration and each settings entry: slot u64, payload length u16, and kind u8 and payload as in
/// an entry.
extension WitnessLogStart {
    private static let headerSize = 11

    package var bytes: [UInt8] {
        var contents: [(Slot, Entry.Content)] = configurations.map { ($0.slot, .configuration($0.configuration)) }
        contents += settings.map { ($0.slot, .settings($0.settings)) }
        var bytes: [UInt8] = []
        append(slot.rawValue, to: &bytes)
        for (slot, content) in contents {
            let payload = content.payload
            append(slot.rawValue, to: &bytes)
            append(UInt16(payload.count), to: &bytes)
            bytes += [content.kind] + payload
        }
        return bytes
    }

    package init?(bytes: [UInt8]) {
        guard bytes.count >= 8 else { return nil }
        slot = Slot(littleEndianInteger(bytes, at: 0) as UInt64)
        var offset = 8
        while offset < bytes.count {
            let start = offset + Self.headerSize
            guard start <= bytes.count else { return nil }
            let end = start + Int(littleEndianInteger(bytes, at: offset + 8) as UInt16)
            guard end <= bytes.count, let content = Entry.Content(kind: bytes[start - 1], payload: Array(bytes[start..<end])),
                add(content, chosenAt: Slot(littleEndianInteger(bytes, at: offset) as UInt64))
            else { return nil }
            offset = end
        }
        guard !configurations.isEmpty else { return nil }
    }

    private mutating func add(_ content: Entry.Content, chosenAt chosen: Slot) -> Bool {
        switch content {
        case .configuration(let configuration):
            if let last = configurations.last, last.slot >= chosen || last.configuration.number >= configuration.number { return false }
            configurations.append(ChosenConfiguration(slot: chosen, configuration: configuration))
        case .settings(let next): settings.append(ChosenSettings(slot: chosen, settings: next))
        case .noOperation, .command: return false
        }
        return chosen <= slot
    }
}
