import DecreeBackup
import DecreePaxos
import DecreeShardState
import DecreeSharding
import Testing

@Suite struct CopiedSplitsTests {
    @Test func backupsAreConsistentIfShardSplitsAfterItsParentWasRemoved() {
        let (middle, high, keys) = (ShardID(name: "middle"), ShardID(name: "high"), KeyBounds(lower: [109], upper: nil))
        let received = KeyTransfer(.first, keys: keys, attempt: 7, stage: .handedOver)
        let given = KeyTransfer(.split(to: high.rawValue), keys: keys, attempt: 7, stage: .finished)
        var files = [middle: KeyTransfers([received, given]), high: KeyTransfers([received])]
        #expect(CopiedKeyTransfers(files).areConsistent)
        files[ShardID(name: "copied before its split")] = KeyTransfers()
        #expect(!CopiedKeyTransfers(files).areConsistent)
    }

    @Test(arguments: [false, true], [false, true]) func backupsMustAgreeOnKeysMovedViaARemovedShard(hasLeft: Bool, hasArrived: Bool) {
        let (removed, keys) = (ShardID(name: "removed").rawValue, KeyBounds(lower: [107], upper: [109]))
        var low = [KeyTransfer(.first, keys: KeyBounds(lower: [], upper: [109]), attempt: 0, stage: .finished)]
        var high = [KeyTransfer(.first, keys: KeyBounds(lower: [109], upper: nil), attempt: 0, stage: .finished)]
        if hasLeft { low.append(KeyTransfer(.split(to: removed), keys: keys, attempt: 9, stage: .finished)) }
        if hasArrived { high.append(KeyTransfer(.mergeFrom(removed), keys: keys, attempt: 4, stage: .handedOver)) }
        let files = [ShardID(name: "low"): KeyTransfers(low), ShardID(name: "high"): KeyTransfers(high)]
        #expect(CopiedKeyTransfers(files).areConsistent == (hasLeft == hasArrived))
    }

    @Test func backupsAreConsistentAfterKeysPassedThroughRemovedShard() {
        let (removed, keys) = (ShardID(name: "removed").rawValue, KeyBounds(lower: [109], upper: [116]))
        let middle = KeyTransfers([
            KeyTransfer(.first, keys: keys, attempt: 7, stage: .handedOver),
            KeyTransfer(.split(to: removed), keys: keys, attempt: 9, stage: .finished),
        ])
        let high = KeyTransfers([
            KeyTransfer(.first, keys: KeyBounds(lower: [116], upper: nil), attempt: 0, stage: .finished),
            KeyTransfer(.mergeFrom(removed), keys: keys, attempt: 4, stage: .handedOver),
        ])
        var files = [ShardID(name: "middle"): middle, ShardID(name: "high"): high]
        #expect(CopiedKeyTransfers(files).areConsistent)
        files[ShardID(name: "copied before its split")] = KeyTransfers()
        #expect(!CopiedKeyTransfers(files).areConsistent)
    }

    @Test(
        arguments: [
            (nil, nil, true), (.copying, .copying, true), (.finished, .handedOver, true), (.handingOver, .handedOver, true),
            (nil, .copying, false), (nil, .handedOver, false), (.copying, .handedOver, false), (.finished, .copying, false),
            (.finished, nil, false),
        ] as [(KeyTransfer.Stage?, KeyTransfer.Stage?, Bool)])
    func backupsDuringSplitAreConsistentOnlyIfOneShardOwnsTheKeys(source: KeyTransfer.Stage?, receiver: KeyTransfer.Stage?, fits: Bool) {
        let (high, keys) = (ShardID(name: "high"), KeyBounds(lower: [109], upper: nil))
        let outgoing = source.map { [KeyTransfer(.split(to: high.rawValue), keys: keys, attempt: 7, stage: $0)] } ?? []
        let incoming = receiver.map { [KeyTransfer(.first, keys: keys, attempt: 7, stage: $0)] } ?? []
        #expect(CopiedKeyTransfers([ShardID(name: "low"): KeyTransfers(outgoing), high: KeyTransfers(incoming)]).areConsistent == fits)
    }

    @Test(
        arguments: [
            (nil, nil, true), (.copying, .copying, true), (.finished, .handedOver, true), (.copying, .calledOff, true),
            (nil, .copying, false), (.copying, .handedOver, false), (.handingOver, .copying, false), (.finished, nil, false),
        ] as [(KeyTransfer.Stage?, KeyTransfer.Stage?, Bool)])
    func backupsDuringMergeAreConsistentOnlyIfOneShardOwnsTheKeys(source: KeyTransfer.Stage?, receiver: KeyTransfer.Stage?, fits: Bool) {
        let (low, high, keys) = (ShardID(name: "low"), ShardID(name: "high"), KeyBounds(lower: [], upper: [109]))
        let outgoing = source.map { [KeyTransfer(.mergeInto(high.rawValue), keys: keys, attempt: 7, stage: $0)] } ?? []
        let incoming = receiver.map { [KeyTransfer(.mergeFrom(low.rawValue), keys: keys, attempt: 7, stage: $0)] } ?? []
        #expect(CopiedKeyTransfers([low: KeyTransfers(outgoing), high: KeyTransfers(incoming)]).areConsistent == fits)
    }
}
