import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import DecreeSharding
import Testing

private final class ResetCounter: StandInShard, NodeStatusProvider {
    var transfer: KeyTransfer?
    private(set) var resetCount = 0

    func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        guard case .mutation(.resetClock) = command else { return completion(.outcome(.values([transfer?.bytes]))) }
        resetCount += 1
        completion(.outcome(.integer(0)))
    }
    func setKeyChangeReporting(_ isWanted: Bool) {}
    func administer(_ task: ShardOperatorTask, completion: @escaping (AdministrationReply) -> Void) {}
    func statusJSON(completion: @escaping (String) -> Void) {}
    func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) {}
}

@Suite struct ClockResetRoutingTests {
    @Test(arguments: [false, true])
    func clockResetSkipsMergeTargetOnceMergeHasBegun(hasBegun: Bool) throws {
        let (source, receiver, target) = (ResetCounter(), ResetCounter(), ShardID(name: "high"))
        let shards = [
            ShardDescription(id: ShardID(name: "low"), name: "low", keys: try KeyRange(text: "..m"), preferredLeader: nil, target: target),
            ShardDescription(id: target, name: "high", keys: try KeyRange(text: "*"), preferredLeader: nil),
        ]
        if hasBegun { source.transfer = KeyTransfer(.mergeInto(target.rawValue), keys: .all, attempt: 1, stage: .copying) }
        let router = Router(
            cluster: ClusterDescription(name: "demo", nodes: [], shards: shards, settings: ClusterSettings()), shards: [source, receiver],
            nodeStatusProvider: source, random: { 3 }, clock: RouterClock(wallMilliseconds: { 0 }, now: { .zero }, runAfter: { _, _ in }),
            crossShardPort: NoCrossShardRuns())
        router.administer(.resetShardClocks) { _ in }
        #expect(receiver.resetCount == (hasBegun ? 0 : 1))
    }
}
