import KeyValue
import NIOCore
import Replica
import Routing

/// Carries out a command that waits: asks the shard's leader until it is this client's turn, and then does what the command does. If another one was
/// faster, the client keeps its place.
///
/// The leader's silence does not mean that there is nothing: its answer may be on the way. So the timeout alone never ends the command. It answers
/// null only after a read, or the command itself, has found nothing.
final class BlockedCommand {
    private let gateway: Gateway
    private let request: BlockedRequest
    private var turn: CollectionCommand
    private let completion: (Result<ServiceReply, RequestError>) -> Void
    private var deadline: Scheduled<Void>?
    /// The command itself is under way. What it answers counts, even if the time has passed.
    private var isPerforming = false
    /// The leader keeps the client's place.
    private var hasPlace = false
    private var isOver = false
    private var hasTimedOut = false
    private var hasLeft = false
    /// The last IDs of `XREAD` are not known yet.
    private var isResolving = false
    /// The client has lost its right to the command.
    private var refusal: RequestError?
    /// What the command answers where there is nothing.
    private static let nothing = ServiceReply.outcome(.items([]))
    /// How long a client that has timed out waits for an element that is there. The leader may have given it to a client that came earlier.
    private static let graceTime = TimeAmount.milliseconds(250)

    var keys: [[UInt8]] { turn.keys }
    /// Such a client is also served when there is no such key, with an error.
    var awaitsGroup: Bool { !turn.items.isEmpty }

    /// `completion` is called once, unless the client leaves before.
    init(_ request: BlockedRequest, gateway: Gateway, completion: @escaping (Result<ServiceReply, RequestError>) -> Void) {
        self.gateway = gateway
        self.request = request
        self.completion = completion
        let arrival = gateway.arrival(at: request.turn.numbers.first ?? 0)
        turn = CollectionCommand(
            .awaitTurn, request.turn.keys, numbers: [arrival] + request.turn.numbers.dropFirst(), items: request.turn.items)
    }

    func begin() {
        if let timeout = request.timeout {
            deadline = gateway.eventLoop.assumeIsolated().scheduleTask(in: timeout) { [self] in
                hasTimedOut = true
                if !isPerforming, !isResolving { look() }
            }
        }
        let last = StreamID.last.numbers
        guard turn.numbers.count > 2,
            stride(from: 2, to: turn.numbers.count, by: 2).contains(where: { Array(turn.numbers[$0...($0 + 1)]) == last })
        else { return ask() }
        resolveLastIDs()
    }

    /// The last ID is meant as of now, and not as of the moment at which there is something to read.
    private func resolveLastIDs() {
        let question = CollectionCommand(.streamLast, turn.keys)
        isResolving = true
        gateway.service.execute(.command(.query(.collection(question)))) { [self] reply in
            isResolving = false
            guard case .outcome(.integers(let parts)) = reply, parts.count == 2 * turn.keys.count else { return end(with: reply) }
            var numbers = turn.numbers
            for place in stride(from: 0, to: parts.count, by: 2) where Array(numbers[place + 2...place + 3]) == StreamID.last.numbers {
                numbers.replaceSubrange(place + 2...place + 3, with: [parts[place] ?? 0, parts[place + 1] ?? 0])
            }
            turn = CollectionCommand(.awaitTurn, turn.keys, numbers: numbers, items: turn.items)
            ask()
            if hasTimedOut { look() }
        }
    }

    private func ask() {
        guard !isOver else { return }
        hasPlace = true
        gateway.service.execute(.command(.query(.collection(turn)))) { [self] reply in
            guard !isOver else { return }
            hasPlace = false
            guard !isPerforming else { return }
            switch reply {
            case .outcome(.integer(0)):
                turn = turn.afterWaiting
                ask()
            case .outcome(.integer): perform()
            default: end(with: reply)
            }
        }
    }

    /// Reads how much there is, after the timeout. Within a transaction the leader answers that at once.
    private func look() {
        guard !isOver else { return }
        let question = Transaction(conditions: [], commands: [.query(.collection(turn.afterWaiting)), .query(.collection(turn))])
        gateway.service.execute(.command(.query(.transaction(question)))) { [self] reply in
            guard !isOver, !isPerforming else { return }
            guard case .outcome(.transaction(let outcomes?)) = reply, case .integers(let counts)? = outcomes.first else {
                return end(with: reply)
            }
            let hasElements = counts.contains { $0 != 0 }
            // Another kind of value is an error only if it was there when the client came. The leader's answer says so, and may be on the way.
            guard hasElements || outcomes.last != outcomes.first else { return end(with: Self.nothing) }
            deadline = gateway.eventLoop.assumeIsolated().scheduleTask(in: Self.graceTime) { [self] in
                if hasElements { perform() } else if !isPerforming { end(with: Self.nothing) }
            }
        }
    }

    private func perform() {
        guard !isOver, !isPerforming else { return }
        isPerforming = true
        gateway.service.execute(.command(command)) { [self] reply in
            isPerforming = false
            if hasLeft { return giveBack(reply) }
            if reply == .outcome(.items([])) || reply == .outcome(.value(nil)) {
                if let refusal { return end(with: .failure(refusal)) }
                if hasTimedOut { end(with: Self.nothing) } else { ask() }
            } else {
                end(with: reply)
            }
        }
    }

    /// With the IDs that were the last ones when the client came.
    private var command: Command {
        guard case .query(.collection(let read)) = request.command, read.operation == .streamRead else { return request.command }
        var numbers = read.numbers
        for place in stride(from: 1, to: numbers.count - 1, by: 2) where Array(numbers[place...place + 1]) == StreamID.last.numbers {
            numbers.replaceSubrange(place...place + 1, with: turn.numbers[place + 1...place + 2])
        }
        return .query(.collection(CollectionCommand(.streamRead, read.keys, numbers: numbers)))
    }

    private func end(with reply: ServiceReply) { end(with: .success(reply)) }

    private func end(with result: Result<ServiceReply, RequestError>) {
        guard !isOver else { return }
        isOver = true
        deadline?.cancel()
        leavePlace()
        completion(result)
    }

    private func leavePlace() {
        guard hasPlace else { return }
        hasPlace = false
        gateway.service.execute(.command(.query(.collection(CollectionCommand(.leaveTurn, turn.keys, numbers: [turn.numbers[0]]))))) { _ in
        }
    }

    /// `CLIENT UNBLOCK`. False if the command has its turn already.
    func unblock(withError: Bool) -> Bool {
        guard !isOver, !isPerforming else { return false }
        end(with: withError ? .failure(RequestError("UNBLOCKED client unblocked via CLIENT UNBLOCK")) : .success(Self.nothing))
        return true
    }

    /// Ends the wait with an error. A command that is under way was allowed when it was sent, so the client gets what that has taken.
    func refuse(_ error: RequestError) {
        refusal = error
        if !isPerforming { end(with: .failure(error)) }
    }

    /// The connection has ended.
    func clientHasLeft() {
        hasLeft = true
        isOver = true
        deadline?.cancel()
        leavePlace()
    }

    /// Puts what was taken for a client that has gone where it was.
    private func giveBack(_ reply: ServiceReply) {
        guard case .mutation(.collection(let pop)) = request.command, case .outcome(.items(let parts)) = reply, parts.count == 2,
            case .integer(let place) = parts[0], case .values(let values) = parts[1], pop.keys.indices.contains(Int(clamping: place))
        else { return }
        let key = pop.keys[Int(place)]
        let taken = values.compactMap(\.self)
        let end = pop.numbers.first ?? 0
        let back: CollectionCommand
        switch pop.operation {
        case .listPop: back = CollectionCommand(.listPush, [key], numbers: [end, 0], items: taken.reversed())
        case .sortedPop:
            let members = stride(from: 0, to: taken.count - 1, by: 2)
            let scores = members.map { Score(Double(String(decoding: taken[$0 + 1], as: UTF8.self)) ?? 0).operand }
            back = CollectionCommand(
                .sortedAdd, [key], numbers: [SortedSetAddition.onlyNew.rawValue] + scores, items: members.map { taken[$0] })
        default: return
        }
        gateway.service.execute(.command(.mutation(.collection(back)))) { _ in }
    }
}
