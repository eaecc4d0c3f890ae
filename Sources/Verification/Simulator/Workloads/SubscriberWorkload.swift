import DecreeGateway
import DecreePaxos
import DecreeRESP

/// A client publishes ascending numbers, and each node has a subscriber. It gets the messages of one process in order, once and without a
/// gap, until its connection ends. In the end every node counts the subscribers of all.
final class SubscriberWorkload: NodeWorkload {
    /// By number.
    private var messages: [Message] = []

    private struct Message {
        /// The process of the publisher's node.
        let process: UInt64?
        let sentAt: Instant
        var isAcknowledged: Bool = false
    }

    /// With a small backlog, a cut of a second loses messages.
    static func limits(seed: UInt64) -> PubSubLimits {
        var limits = PubSubLimits()
        if seed.isMultiple(of: 2) { limits.backlogBytesMax = 1_000 }
        return limits
    }

    private var nodes: [SimulatedNode] { space.run.simulation.nodes }
    private var origin: SimulatedNode { nodes[variant % nodes.count] }

    override func start() {
        space.run.startClient(space.name) { [self] in try publish($0) }
        for node in nodes { space.run.startClient("subscriber") { [self] in try listen($0, ClientConnection($0, at: node)) } }
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        let subscribers = nodes.map { ClientConnection(program, at: $0) }
        for subscriber in subscribers { try subscriber.insist(Request(keyless: ["SUBSCRIBE", space.name])) }
        try awaitCount(nodes.count, program, at: node)
        for subscriber in subscribers { subscriber.close() }
        try awaitCount(0, program, at: node)
    }

    private func awaitCount(_ expected: Int, _ program: Program, at node: SimulatedNode) throws {
        let connection = ClientConnection(program, at: node)
        let since = program.now
        while true {
            let count = try connection.insist(Request(keyless: ["PUBSUB", "NUMSUB", space.name])).value.items.last?.number
            if count == expected { return }
            try program.expect(!space.run.isOverdue(since: since), "subscribers: \(node.id) counts \(count ?? 0) of \(expected)")
            try program.sleep(.milliseconds(50))
        }
    }

    private func publish(_ program: Program) throws {
        let connection = ClientConnection(program, at: origin)
        while try program.think() {
            guard try connection.send(Request(keyless: ["PING"])).isDone else { continue }
            let number = messages.count
            messages.append(Message(process: origin.process?.number, sentAt: program.now))
            let response = try connection.send(Request(keyless: ["PUBLISH", space.name, "\(number)"]), mayConnect: false)
            messages[number].isAcknowledged = response.isDone
        }
    }

    private func listen(_ program: Program, _ connection: ClientConnection) throws {
        while try program.think() {
            if try connection.send(Request(keyless: ["SUBSCRIBE", space.name])).isDone { try follow(program, connection) }
            connection.close()
        }
    }

    /// Returns when the connection ends, or when the load has ended and every message has come.
    private func follow(_ program: Program, _ connection: ClientConnection) throws {
        let since = program.now
        var highest: [UInt64?: Int] = [:]
        func firstMissing(of process: UInt64?, below end: Int) -> Int? {
            (highest[process, default: -1] + 1..<end).first {
                messages[$0].process == process && isOwed(messages[$0], since: since, program)
            }
        }
        while connection.isConnected {
            if !program.simulation.isUnderLoad {
                guard let missing = firstMissing(of: origin.process?.number, below: messages.count) else { return }
                try program.expect(!space.run.isOverdue(since: messages[missing].sentAt), "subscribers: message \(missing) never comes")
            }
            guard let reply = try connection.message(within: .milliseconds(300)) else { continue }
            guard reply.errorText == nil, let number = reply.items.last?.number else {
                return program.simulation.count("subscriber told of a loss")
            }
            let process = messages[number].process
            try program.expect(number > highest[process, default: -1], "subscribers: message \(number) comes twice, or is overtaken")
            try program.expect(
                firstMissing(of: process, below: number) == nil, "subscribers: a message before \(number) is dropped silently")
            highest[process] = number
            if program.now > messages[number].sentAt + .milliseconds(1_000) { program.simulation.count("message after an outage") }
        }
    }

    /// Whether the subscriber must get this message. Two clocks decide whether a late message is older than the subscription, so this
    /// allows for their error.
    private func isOwed(_ message: Message, since: Instant, _ program: Program) -> Bool {
        let error = (program.now.nanoseconds - since.nanoseconds) * 2 * program.simulation.clockErrorPerMille / 1_000
        return message.isAcknowledged && message.sentAt.nanoseconds > since.nanoseconds + error + program.simulation.clockSlip.nanoseconds
    }
}
