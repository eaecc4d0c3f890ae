import DecreeCommands
package import DecreePaxos
import DecreeRows
package import DecreeShardState

// Short forms for values in tests.

package func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

package func ballot(_ round: UInt64, _ node: UInt16 = 1) -> Ballot { Ballot(round: round, node: NodeID(rawValue: node)) }

package let session = SessionID(node: 1, random: 42)

/// An entry as a leader would propose it. The one at slot 1 opens the session.
package func entry(_ slot: UInt64, _ mutation: Mutation, round: UInt64 = 1, answeredBelow: UInt64 = 1) -> SlottedEntry {
    let command = SessionCommand(session: session, sequence: slot, answeredBelow: answeredBelow, mutation: mutation, time: slot * 10)
    return SlottedEntry(
        slot: Slot(slot),
        entry: Entry(ballot: ballot(round), stamp: Stamp(rawValue: 1_700_000_000_000 + slot), content: .command(command.bytes)))
}

package let opening = entry(1, .openSession(timeToLive: 1_000_000))

package func set(_ slot: UInt64, _ key: String, _ value: String, round: UInt64 = 1) -> SlottedEntry {
    entry(slot, .write(SetString(key: bytes(key), value: bytes(value))), round: round, answeredBelow: slot)
}

/// The entry that opens the session at slot 1, followed by sets of `key2`, `key3`, …
package func log(through last: UInt64) -> [SlottedEntry] {
    [opening] + (2..<max(last + 1, 2)).map { set($0, "key\($0)", "value\($0)") }
}
