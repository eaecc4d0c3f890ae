import DecreeBackup
import DecreeShardState
import Testing

private func commit(_ number: UInt64, in shard: String, at slot: UInt64, _ prepares: KeyValuePairs<String, UInt64>) -> LoggedCommit {
    LoggedCommit(
        TransactionID(number: number, coordinator: 7), in: shard, at: slot,
        prepares: prepares.map { PreparedSlot(shard: $0.key, slot: $0.value) })
}

/// Each snapshot is at slot 10, and each log ends at slot 20.
private func cut(_ commits: [LoggedCommit]) -> BackupCut {
    BackupCut(within: ["a": 10...20, "b": 10...20, "c": 10...20]) { commits.forEach($0) }
}

@Suite struct BackupCutTests {
    @Test func cutKeepsCommitWhosePreparesAreAllIncluded() {
        let found = cut([commit(1, in: "a", at: 20, ["a": 19, "b": 20])])
        #expect(found.slots == ["a": 20, "b": 20, "c": 20] && found.hasWholeTransactions)
    }

    @Test func cutEndsBeforeFirstCommitWithMissingPrepare() {
        let found = cut([commit(1, in: "a", at: 15, ["a": 14, "b": 21]), commit(2, in: "a", at: 18, ["a": 17, "c": 22])])
        #expect(found.slots == ["a": 14, "b": 20, "c": 20] && found.hasWholeTransactions)
    }

    @Test(arguments: [[0, 1, 2], [2, 1, 0], [1, 2, 0]]) func movingCutBackCascadesToOtherShards(order: [Int]) {
        let chain = [
            commit(1, in: "c", at: 17, ["b": 16, "c": 12]), commit(2, in: "b", at: 16, ["a": 15, "b": 11]),
            commit(3, in: "a", at: 14, ["a": 13, "c": 21]),
        ]
        #expect(cut(order.map { chain[$0] }).slots == ["a": 13, "b": 15, "c": 16])
    }

    @Test func commitBeyondBackupEndDoesNotMoveTheCutPoint() {
        #expect(cut([commit(1, in: "a", at: 23, ["a": 19, "b": 25])]).slots == ["a": 20, "b": 20, "c": 20])
    }

    @Test func cutNeverMovesBeforeSnapshot() {
        let first = cut([commit(1, in: "a", at: 11, ["a": 9, "b": 21])])
        #expect(first.slots["a"] == 10 && first.hasWholeTransactions)
        let remembered = cut([commit(1, in: "a", at: 10, ["a": 9, "b": 21])])
        #expect(remembered.slots["a"] == 20 && !remembered.hasWholeTransactions)
    }

    @Test func operatorDecisionAndUnknownShardDoNotMoveCut() {
        let found = cut([commit(1, in: "a", at: 15, ["a": 0, "b": 0]), commit(2, in: "a", at: 16, ["a": 14, "gone": 99])])
        #expect(found.slots == ["a": 20, "b": 20, "c": 20] && found.hasWholeTransactions)
    }
}
