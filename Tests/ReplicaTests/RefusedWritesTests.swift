import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeShardState
import Testing

@Suite struct RefusedWritesTests {
    private let count = 100

    /// Lets the node send for a second, and answers each of its writes. Returns how many messages it has sent.
    private func sent(_ shard: LoneShard, from first: Int, _ answer: (SessionID, _ sequence: UInt64) -> ServiceMessage) -> Int {
        var handled = first
        for _ in 0..<100 {
            while handled < shard.sent.count {
                let (message, node) = shard.sent[handled]
                handled += 1
                guard case .propose(let session, let sequence, _, _) = message else { continue }
                let opens = ServiceMessage.outcome(session: session, sequence: sequence, .done)
                shard.server.received(sequence == 1 ? opens : answer(session, sequence), from: node)
            }
            shard.run(for: .milliseconds(10))
        }
        return handled - first
    }

    /// Otherwise each refusal would make the client send everything again after 10 ms, more than a long link carries.
    @Test func resendsAreThrottledWhileTheLeaderRefuses() throws {
        let shard = try LoneShard(nodes: 3)
        shard.run()
        shard.clients.raiseFeatureLevel(to: .floor)
        var replies: [ServiceReply] = []
        for number in 0..<count {
            shard.server.execute(.mutation(.write(Append(key: [1], value: [UInt8(number)]))), isLocal: false) { replies.append($0) }
        }
        let whileRefused = sent(shard, from: 0) { .refused(session: $0, sequence: $1, .notLeader(nil)) }
        #expect(whileRefused < 4 * count, "\(whileRefused) messages for \(count) writes")
        #expect(whileRefused > count && replies.isEmpty)
        let afterwards = sent(shard, from: whileRefused) { .outcome(session: $0, sequence: $1, .integer(1)) }
        #expect(replies.count == count)
        #expect(afterwards < 2 * count)
    }
}
