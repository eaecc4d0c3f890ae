import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeSharding

/// The commands of a load as `decree bench` sends it: keys of 16 bytes, values of 256.
enum Sample {
    static let keys = 10_000
    /// The number of fields in each hash.
    static let fieldCount: Int = 10

    private static let session = SessionID(node: 1, random: 42)
    private static let ballot = Ballot(round: 1, node: NodeID(rawValue: 1))

    /// The key for a number. Consecutive numbers give keys that are far apart in the table.
    static func key(_ number: UInt64) -> [UInt8] {
        let place = number % UInt64(keys) * 7919 % UInt64(keys)
        let digits = Array(String(place).utf8)
        return Array("key:".utf8) + [UInt8](repeating: UInt8(ascii: "0"), count: 12 - digits.count) + digits
    }

    static let value = [UInt8](repeating: UInt8(ascii: "v"), count: 256)

    /// The encoded command for a slot of the log. Slot 1 opens the session.
    static func command(_ slot: UInt64, _ write: Mutation? = nil) -> [UInt8] {
        let mutation: Mutation = slot == 1 ? .openSession(timeToLive: 1 << 40) : write ?? .write(SetString(key: key(slot), value: value))
        return SessionCommand(session: session, sequence: slot, answeredBelow: slot > 64 ? slot - 64 : 1, mutation: mutation).bytes
    }

    static func entry(_ slot: UInt64, _ write: Mutation? = nil) -> SlottedEntry {
        SlottedEntry(
            slot: Slot(slot),
            entry: Entry(ballot: ballot, stamp: Stamp(rawValue: 1_700_000_000_000 + slot), content: .command(command(slot, write))))
    }

    /// Three nodes, and a shard for each first letter of a key.
    static let cluster = ClusterDescription(
        name: "demo",
        nodes: (1...3).map { number in
            NodeDescription(
                id: NodeID(rawValue: number), name: "dc\(number)", datacenter: "Datacenter\(number)",
                peer: Address(host: "127.0.0.1", port: 7100 + Int(number)), client: Address(host: "127.0.0.1", port: 7000 + Int(number)),
                http: nil)
        },
        shards: (UInt8(ascii: "a")...UInt8(ascii: "z")).map { letter in
            let name = String(UnicodeScalar(letter))
            return ShardDescription(
                id: ShardID(name: name), name: name, keys: KeyRange(lower: [letter], upper: [letter + 1], text: name + "*"),
                preferredLeader: nil)
        }, settings: ClusterSettings())
}
