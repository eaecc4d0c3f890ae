import DecreeGateway
import DecreeRandomness
import Testing

@Suite("Pub/Sub under loss, duplication, reordering, cuts and restarts")
struct PubSubFaultTests {
    private struct Message {
        let process: Int
        let channel: String
    }

    private struct Subscriber {
        let client: TestClient
        let process: Int
        let channel: String
        /// The number of the first message after the subscription.
        let first: Int
    }

    /// Odd seeds use small limits. With even seeds no message may be lost.
    @Test(arguments: UInt64(0)..<40) func messagesArriveInOrderOnceOrSubscriberGetsError(seed: UInt64) throws {
        var limits = PubSubLimits()
        if seed % 2 == 1 {
            limits.backlogBytesMax = 1500
            limits.sendWindowBytes = 600
            limits.lossReportBytesMax = seed % 4 == 1 ? 80 : 1000
        }
        let count = 3 + Int(seed % 3)
        let network = try PubSubNetwork(count: count, seed: seed, limits: limits)
        func draw(_ bound: Int) -> Int { network.random.number(below: bound) }
        network.faultsPerMille = [0, 30, 200][draw(3)]
        let channels = ["a", "b", "c"]
        var processes = Array(0..<count)
        var messages: [Message] = []
        var subscribers: [Subscriber] = []
        for step in 0..<400 {
            let node = draw(count)
            let channel = channels[draw(3)]
            switch draw(100) {
            case 0:
                // A real transport reports a new connection, or has reported the end of the old one.
                network.reportStreams()
                try network.start(node)
                processes[node] = count + step
            case 1..<6: network.cuts.formSymmetricDifference([[node, draw(count)]])
            case 6..<12: network.reportStreams()
            case 12..<22:
                let client = try network.subscriber(at: node, "SUBSCRIBE", channel)
                subscribers.append(Subscriber(client: client, process: processes[node], channel: channel, first: messages.count))
            case 22..<25: if let gone = subscribers.popLast(), gone.client.isConnected { _ = try? gone.client.ask("QUIT") }
            default:
                _ = try network[node].ask("PUBLISH", channel, "\(messages.count)")
                messages.append(Message(process: processes[node], channel: channel))
            }
            network.run(milliseconds: 20 * draw(4))
        }
        network.faultsPerMille = 0
        network.cut([[0, 1]])
        network.run(milliseconds: 8000)

        subscribers.removeAll { !processes.contains($0.process) }
        for subscriber in subscribers { try check(subscriber, messages, running: processes, mayLose: seed % 2 == 1) }
        for channel in channels {
            let expected = subscribers.count { $0.channel == channel && $0.client.isConnected }
            for node in 0..<count { #expect(try network.count(of: channel, at: node) == expected) }
        }
    }

    private func check(_ subscriber: Subscriber, _ messages: [Message], running: [Int], mayLose: Bool) throws {
        let payloads = try subscriber.client.payloads()
        let isTold = payloads.last == "lost"
        #expect(isTold != subscriber.client.isConnected)
        #expect(mayLose || !isTold)
        for process in Set(messages.map(\.process)) {
            let all = payloads.compactMap { Int($0) }.filter { messages[$0].process == process }
            #expect(all == Set(all).sorted())
            let got = all.filter { $0 >= subscriber.first }
            let owed = (subscriber.first..<messages.count).filter {
                messages[$0].process == process && messages[$0].channel == subscriber.channel
            }
            #expect(got == (isTold || !running.contains(process) ? Array(owed.prefix(got.count)) : owed))
        }
    }
}
