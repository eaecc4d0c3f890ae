import DecreeRESP
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import Testing

@Suite struct ProcedureQueueTests {
    private let procedure = Mutation.procedure(Procedure(requests: [CopiedArguments([[1]])], keys: [[7]]))

    /// Sends procedures and collects their replies. `found` is the value that the running procedure read.
    private final class Client {
        let shard: LoneShard
        var replies: [ServiceReply] = []

        init() throws {
            shard = try LoneShard()
            shard.run()
        }

        func begin(_ mutation: Mutation) {
            shard.server.execute(.mutation(mutation), isLocal: false) { [unowned self] in replies.append($0) }
            shard.run(for: .milliseconds(0))
        }

        var found: String? {
            guard case .string(let value)? = shard.running.first?.found?.content else { return nil }
            return String(decoding: value.bytes, as: UTF8.self)
        }
    }

    private func value(_ text: String) -> ServiceReply { .outcome(.value([UInt8](text.utf8))) }

    @Test func procedureSeesThePreviousProceduresWrite() throws {
        let client = try Client()
        for _ in 0..<3 { client.begin(procedure) }
        #expect(client.shard.running.count == 1, "one after the other")
        for number in 1...3 {
            #expect(client.found == (number == 1 ? nil : "\(number - 1)"))
            client.shard.finishProcedure(with: "\(number)")
        }
        client.shard.run()
        #expect(client.replies == [value("1"), value("2"), value("3")])
    }

    /// The client's node sends it again after a second without an answer.
    @Test func resentProcedureRunsOnce() throws {
        let client = try Client()
        client.begin(procedure)
        client.shard.run(for: .milliseconds(2_400))
        #expect(client.shard.running.count == 1)
        client.shard.finishProcedure(with: "1")
        client.shard.run()
        #expect(client.replies == [value("1")])
        #expect(client.shard.running.isEmpty)
    }

    @Test func otherCommandsDoNotWaitForAProcedure() throws {
        let client = try Client()
        client.begin(procedure)
        #expect(client.shard.ask(.write(Increment(key: [8], by: 1))) == .outcome(.integer(1)))
        #expect(client.replies.isEmpty)
    }
}
