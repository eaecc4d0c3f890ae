import DecreeHashing

/// The byte form of an entry's content, the same in a ledger row and in a message. It consists of a kind and a payload. The kinds are 0
/// no-operation (empty), 1 command (as proposed), 2 configuration (number u64, then per member: node u16, incarnation u64, voter u8), and 3
/// settings (feature level u16, α u32). Numbers are little-endian.
extension Entry.Content {
    package var kind: UInt8 {
        switch self {
        case .noOperation: 0
        case .command: 1
        case .configuration: 2
        case .settings: 3
        }
    }

    package var payload: [UInt8] {
        switch self {
        case .noOperation: return []
        case .command(let bytes): return bytes
        case .configuration(let configuration):
            var bytes: [UInt8] = []
            append(configuration.number, to: &bytes)
            for member in configuration.members {
                append(member.node.rawValue, to: &bytes)
                append(member.incarnation.rawValue, to: &bytes)
                bytes.append(member.isVoter ? 1 : 0)
            }
            return bytes
        case .settings(let settings):
            var bytes: [UInt8] = []
            append(settings.level.rawValue, to: &bytes)
            append(UInt32(settings.alpha), to: &bytes)
            return bytes
        }
    }

    /// Decodes an entry's content. Returns nil if the bytes are malformed, or of a kind that this version does not know.
    package init?(kind: UInt8, payload: [UInt8]) {
        switch kind {
        case 0:
            guard payload.isEmpty else { return nil }
            self = .noOperation
        case 1: self = .command(payload)
        case 2:
            guard let configuration = Configuration(payload: payload) else { return nil }
            self = .configuration(configuration)
        case 3:
            guard let settings = ReplicatedSettings(payload: payload) else { return nil }
            self = .settings(settings)
        default: return nil
        }
    }
}

extension Entry {
    /// A checksum over slot, ballot, stamp, kind and payload. The ledger checks every row against it when it reads the row.
    package func checksum(at slot: Slot) -> UInt64 {
        var state = Checksum.combine(slot.rawValue, ballot.round)
        state = Checksum.combine(state, UInt64(ballot.node.rawValue) << 8 | UInt64(content.kind))
        state = Checksum.combine(state, stamp.rawValue)
        switch content {
        case .command(let bytes): return Checksum.of(bytes, seed: state)
        case .noOperation, .configuration, .settings: return Checksum.of(content.payload, seed: state)
        }
    }
}

extension ReplicatedSettings {
    /// Decodes the payload. Returns nil if it is malformed, or has a feature level that this release does not support.
    fileprivate init?(payload: [UInt8]) {
        guard payload.count == 6 else { return nil }
        let level = FeatureLevel(rawValue: littleEndianInteger(payload, at: 0))
        let alpha: UInt32 = littleEndianInteger(payload, at: 2)
        guard level <= .newest, alpha > 0 else { return nil }
        self.init(level: level, alpha: Int(alpha))
    }
}

extension Configuration {
    fileprivate init?(payload: [UInt8]) {
        let memberSize = 11
        guard payload.count >= 8, (payload.count - 8) % memberSize == 0 else { return nil }
        var members: [Member] = []
        for start in stride(from: 8, to: payload.count, by: memberSize) {
            let node = NodeID(rawValue: littleEndianInteger(payload, at: start))
            let voter = payload[start + 10]
            guard voter <= 1, members.last.map({ $0.node < node }) ?? true else { return nil }
            members.append(
                Member(node: node, incarnation: Incarnation(rawValue: littleEndianInteger(payload, at: start + 2)), isVoter: voter == 1))
        }
        self.init(number: littleEndianInteger(payload, at: 0), members: members)
    }
}

func append<Number: FixedWidthInteger>(_ number: Number, to bytes: inout [UInt8]) {
    withUnsafeBytes(of: number.littleEndian) { bytes.append(contentsOf: $0) }
}

func littleEndianInteger<Number: FixedWidthInteger>(_ bytes: [UInt8], at offset: Int) -> Number {
    bytes.withUnsafeBytes { Number(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: Number.self)) }
}
