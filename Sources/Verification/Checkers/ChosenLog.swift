package import DecreePaxos
package import DecreeShardState

/// One shard's log as its replicas applied it. All replicas have to apply the same log.
package struct ChosenLog: Sendable {
    /// The first entry is for slot 1.
    package private(set) var entries: [Entry?] = []
    private var replay = LogReplay()

    /// The slot of the backup from which the group was restored.
    package private(set) var origin = Slot.none

    package init() {}

    package var lastSlot: Slot { Slot(UInt64(entries.count)) }

    /// Continues the log of a restored group after `cut` and the backup's own entries. The former group's sessions are dropped.
    package mutating func restore(at cut: Slot, adding added: [Entry]) {
        entries = Array(entries.prefix(Int(cut.rawValue))) + added
        origin = cut.advanced(by: added.count)
        replay = LogReplay(origin: origin)
    }

    /// Records an applied entry. Returns a problem if another replica, or this one before a restart, applied a different value in that
    /// slot.
    package mutating func note(_ row: SlottedEntry, appliedBy node: NodeID) -> String? {
        let index = Int(row.slot.rawValue) - 1
        while entries.count <= index { entries.append(nil) }
        guard let known = entries[index] else {
            entries[index] = row.entry
            return nil
        }
        if known.hasValue(of: row.entry) { return nil }
        return "agreement: \(node) applies \(row.entry) at slot \(row.slot), where another replica applied \(known)"
    }

    /// Why the entries are not a valid log: there is a gap, or a stamp decreases. Nil if they are valid.
    package var problem: String? {
        var stamp = Stamp.zero
        for (index, entry) in entries.enumerated() {
            guard let entry else { return "agreement: slot \(index + 1) was applied nowhere, but later ones were" }
            if entry.stamp < stamp { return "stamps: the stamp goes back at slot \(index + 1): \(entry) after \(stamp.rawValue)" }
            stamp = entry.stamp
        }
        return nil
    }

    /// The table that results from the log through `slot`, computed in memory. Nil if a slot up to there is not known.
    package mutating func reference(through slot: Slot) throws -> ReferenceTable? {
        try replayKnown()
        return slot <= replay.upTo ? try replay.reference(through: slot, entries) : nil
    }

    /// The mutations that took effect, in order. Each sequence number of a session appears once.
    package mutating func effective() -> [SessionCommand] {
        try? replayKnown()
        return replay.effective
    }

    /// The known slots in which the mutations with this `effectName` took effect.
    package mutating func effects(named name: String) -> [Slot] {
        try? replayKnown()
        return replay.effects[name] ?? []
    }

    package mutating func copyProblem() -> String? {
        try? replayKnown()
        return replay.copyProblem
    }

    package mutating func movedKeys() -> [MovedKeys] {
        try? replayKnown()
        return replay.movedKeys
    }

    private mutating func replayKnown() throws {
        while Int(replay.upTo.rawValue) < entries.count, let entry = entries[Int(replay.upTo.rawValue)] { try replay.apply(entry) }
    }
}

extension Entry {
    /// Whether content and stamp are equal. The ballot may differ: a later leader proposes a value again with its old stamp.
    package func hasValue(of other: Entry) -> Bool { content == other.content && stamp == other.stamp }
}
