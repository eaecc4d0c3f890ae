import DecreeRESP
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import DecreeSharding
import Testing

/// When a node takes a leader's word that a procedure was a read.
@Suite final class UnloggedAnswerTests {
    private let clock: LoneShard
    private var clients: ShardClients!
    private var session = SessionID.none
    private var attempts: [Procedure] = []
    private var replies: [ServiceReply] = []

    init() throws {
        clock = try LoneShard()
        clients = ShardClients(clock.server.settings, clock) { [unowned self] message, _ in
            guard case .propose(let session, _, _, let bytes) = message else { return }
            self.session = session
            if case .procedure(let procedure)? = (try? SessionCommand(bytes: bytes))?.mutation { attempts.append(procedure) }
        }
        clients.leaderIs(NodeID(rawValue: 2), isNotMember: false)
    }

    private func send(_ positions: Procedure.Position...) {
        for position in positions {
            let procedure = Procedure(
                requests: [CopiedArguments([[1]])], sources: [.init(hash: [1], text: [2])], keys: [], position: position)
            clients.execute(.mutation(.procedure(procedure)), of: .node) { [unowned self] in replies.append($0) }
        }
        answer(1, .done)
    }

    private func answer(_ sequence: UInt64, _ outcome: Outcome) {
        clients.received(.outcome(session: session, sequence: sequence, outcome), from: NodeID(rawValue: 2))
    }

    @Test func theAnswerToAnOnlyAttemptCounts() {
        send(.first)
        answer(2, .unlogged([7]))
        #expect(replies == [.outcome(.value([7]))])
    }

    @Test func afterARetryOnlyTheLogsAnswerCounts() {
        send(.first)
        clients.leaderIs(NodeID(rawValue: 3), isNotMember: false)
        #expect(attempts.map(\.isFirstAttempt) == [true, false] && attempts.map(\.sources[0].text) == [nil, [2]])
        answer(2, .unlogged([7]))
        answer(2, .value([8]))
        #expect(replies == [.outcome(.value([8]))])
    }

    @Test func anAnswerDoesNotCountBeforeThoseOfItsPipeline() {
        send(.first, .behindProcedures)
        answer(3, .unlogged([7]))
        #expect(replies.isEmpty)
    }
}
