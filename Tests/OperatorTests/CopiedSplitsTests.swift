import Operator
import Paxos
import ShardState
import Sharding
import Testing

@Suite struct CopiedSplitsTests {
    @Test(
        arguments: [
            (nil, nil, true), (.copying, .copying, true), (.finished, .handedOver, true), (.handingOver, .handedOver, true),
            (nil, .copying, false), (nil, .handedOver, false), (.copying, .handedOver, false), (.finished, .copying, false),
            (.finished, nil, false),
        ] as [(KeyTransfer.Stage?, KeyTransfer.Stage?, Bool)])
    func exactlyOneFileServesTheKeys(source: KeyTransfer.Stage?, receiver: KeyTransfer.Stage?, fits: Bool) {
        let (high, keys) = (ShardID(name: "high"), KeyBounds(lower: [109], upper: nil))
        let outgoing = source.map { [KeyTransfer(receiver: high.rawValue, keys: keys, attempt: 7, stage: $0)] } ?? []
        let incoming = receiver.map { [KeyTransfer(receiver: nil, keys: keys, attempt: 7, stage: $0)] } ?? []
        #expect(CopiedSplits([ShardID(name: "low"): KeyTransfers(outgoing), high: KeyTransfers(incoming)]).fitTogether == fits)
    }
}
