import DecreePaxos
import DecreeReplica
import Testing

@Suite("How much of the log is kept")
struct CompactionTests {
    let policy = CompactionPolicy(slotsKeptForCatchUp: 100)

    @Test func compactionKeepsATailForCatchUp() {
        #expect(policy.lastDeletableSlot(durable: Slot(5_000), chosen: Slot(5_000), needed: []) == Slot(4_900))
        #expect(policy.lastDeletableSlot(durable: Slot(50), chosen: Slot(50), needed: []) == .none)
    }

    @Test func compactionKeepsSlotsNotYetDurableInTheTable() {
        #expect(policy.lastDeletableSlot(durable: Slot(4_000), chosen: Slot(5_000), needed: []) == Slot(4_000))
    }

    /// Storage makes the final decision, because it knows the size of the log.
    @Test func compactionKeepsSlotsThatAFollowerNeeds() {
        #expect(policy.lastDeletableSlot(durable: Slot(5_000), chosen: Slot(5_000), needed: [Slot(4_990), Slot(4_500)]) == Slot(4_499))
        #expect(policy.lastDeletableSlot(durable: Slot(5_000), chosen: Slot(5_000), needed: [Slot(1)]) == .none)
        #expect(policy.lastDeletableSlot(durable: Slot(5_000), chosen: Slot(5_000), needed: [Slot(5_001)]) == Slot(4_900))
    }

    @Test func fullDiskKeepsLogTailOnlyIfAPeerNeedsIt() {
        #expect(policy.lastDeletableSlot(durable: Slot(4_990), chosen: Slot(5_000), needed: [], hasFreeSpace: false) == Slot(4_990))
        #expect(
            policy.lastDeletableSlot(durable: Slot(4_990), chosen: Slot(5_000), needed: [Slot(4_950)], hasFreeSpace: false) == Slot(4_949))
        #expect(
            policy.lastDeletableSlot(durable: Slot(4_990), chosen: Slot(5_000), needed: [Slot(4_500)], hasFreeSpace: false) == Slot(4_900))
    }

    private func row(bytes: Int) -> SlottedEntry {
        let content = Entry.Content.command([UInt8](repeating: 0, count: bytes))
        return SlottedEntry(slot: Slot(1), entry: Entry(ballot: .zero, stamp: .zero, content: content))
    }

    @Test func catchUpUsesTheCheaperOfLogAndSnapshot() {
        var cost = CatchUpCostModel()
        func choice(_ lacked: UInt64, from slot: UInt64 = 1) -> CatchUpCostModel.Method {
            cost.cheaperMethod(from: Slot(slot), through: Slot(slot + lacked - 1))
        }
        #expect(choice(1 << 60) == .sendLog, "nothing is known of the rows")
        cost.recordEntrySizes([row(bytes: 1_000), row(bytes: 1_000)])
        #expect(choice(1_000) == .sendLog, "little is always sent as it is")
        #expect(choice(1_000_000) == .sendLogUntilSnapshotSizeIsKnown)
        cost.recordSnapshot(SnapshotDescriptor(slot: Slot(9), byteCount: 100 << 20, fileHash: 1))
        #expect(choice(1_000_000) == .sendSnapshot)
        #expect(choice(150_000) == .sendLog, "twice as much as a snapshot is still worth the log")
        #expect(choice(1 << 60) == .sendSnapshot)
        #expect(choice(1_000_000, from: 10) == .sendLogUntilSnapshotSizeIsKnown, "that snapshot ends before what is lacked")
    }
}
