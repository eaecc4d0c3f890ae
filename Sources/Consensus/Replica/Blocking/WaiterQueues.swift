import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeRows
import DequeModule

/// A blocked client's request to be woken, as the leader stores it. It ends at `expiresAt`, and the client's node then sends another.
final class Waiter {
    /// Identifies a blocked client across the successive requests that its node sends for it.
    struct Client: Hashable {
        let node: NodeID
        let arrival: Int64
    }

    let id: QueryID
    let client: Client
    /// The queries that tell whether the client can be woken: one for each of its keys, in their order. They are equal for clients that
    /// wait for the same thing, so one check serves all of those.
    let questions: [AwaitElements]
    let expiresAt: Instant
    fileprivate(set) var isRemoved: Bool = false
    /// Whether the client has just blocked, and the leader has yet to check that none of its keys has the wrong type.
    var needsTypeCheck: Bool

    init(_ id: QueryID, _ command: AwaitElements, expiresAt: Instant) {
        self.id = id
        self.expiresAt = expiresAt
        needsTypeCheck = !command.hasWaited
        client = Client(node: id.node, arrival: command.arrival)
        questions = command.keys.indices.map { index in
            var awaited = command.awaited
            if case .entries(let ids) = awaited { awaited = .entries([ids[index]]) }
            return AwaitElements(keys: [command.keys[index]], awaited: awaited, hasWaited: true)
        }
    }
}

/// A leader's blocked clients, in one queue for each wake condition: a key, and what is awaited there. The queues are indexed by key, so a
/// changed key costs no pass over all waiters.
struct WaiterQueues {
    private struct Queue {
        /// The waiters, in the order in which their clients blocked.
        var waiters: Deque<Waiter> = []
        var needsCheck: Bool = false
    }

    private var queues: [AwaitElements: Queue] = [:]
    /// For each key, the wake conditions on it, each with the serial number of its queue. Sorting by these numbers makes the order of
    /// checks deterministic.
    private var questionsByKey: [Key: [AwaitElements: Int]] = [:]
    private var lastQueueNumber: Int = 0
    private var byClient: [Waiter.Client: [Waiter]] = [:]
    /// All waiters, ascending by `expiresAt`. One that has been removed stays here until it reaches the front.
    private var byDeadline: Deque<Waiter> = []
    /// The wake conditions that have to be checked against the table again. Some may have no waiters any more.
    private var questionsToCheck: Deque<AwaitElements> = []

    var isEmpty: Bool { byDeadline.isEmpty }
    var allWaiters: [Waiter] { byDeadline.filter { !$0.isRemoved } }
    var nextToExpire: Waiter? { byDeadline.first }

    func waiters(of client: Waiter.Client) -> [Waiter] { byClient[client] ?? [] }
    func waiters(asking question: AwaitElements) -> [Waiter] { Array(queues[question]?.waiters ?? []) }
    func first(asking question: AwaitElements) -> Waiter? { queues[question]?.waiters.first }

    mutating func insert(_ waiter: Waiter) {
        byClient[waiter.client, default: []].append(waiter)
        byDeadline.append(waiter)
        for question in waiter.questions {
            if queues[question] == nil {
                lastQueueNumber += 1
                questionsByKey[question.keys[0], default: [:]][question] = lastQueueNumber
            }
            let index = Self.insertionIndex(of: waiter.client.arrival, in: queues[question]?.waiters ?? [])
            queues[question, default: Queue()].waiters.insert(waiter, at: index)
            recheck(question)
        }
    }

    mutating func remove(_ waiter: Waiter) {
        guard !waiter.isRemoved else { return }
        waiter.isRemoved = true
        byClient[waiter.client]?.removeAll { $0 === waiter }
        if byClient[waiter.client]?.isEmpty == true { byClient[waiter.client] = nil }
        while byDeadline.first?.isRemoved == true { byDeadline.removeFirst() }
        invariant(byClient.isEmpty == byDeadline.isEmpty, "both indexes are empty once the last waiter is removed")
        for question in waiter.questions {
            guard let index = queues[question].flatMap({ Self.index(of: waiter, in: $0.waiters) }) else { continue }
            queues[question]?.waiters.remove(at: index)
            guard queues[question]?.waiters.isEmpty == true else { continue }
            queues[question] = nil
            questionsByKey[question.keys[0]]?[question] = nil
            if questionsByKey[question.keys[0]]?.isEmpty == true { questionsByKey[question.keys[0]] = nil }
        }
    }

    private static func index(of waiter: Waiter, in waiters: Deque<Waiter>) -> Int? {
        waiters[..<insertionIndex(of: waiter.client.arrival, in: waiters)].lastIndex { $0 === waiter }
    }

    /// Returns the index of the first waiter whose client blocked later than `arrival`.
    private static func insertionIndex(of arrival: Int64, in waiters: Deque<Waiter>) -> Int {
        var low = 0
        var high = waiters.count
        while low < high {
            let middle = (low + high) / 2
            if waiters[middle].client.arrival <= arrival { low = middle + 1 } else { high = middle }
        }
        return low
    }

    // MARK: Scheduling checks for available elements

    mutating func recheck(key: Key) {
        guard let questions = questionsByKey[key] else { return }
        for (question, _) in questions.sorted(by: { $0.value < $1.value }) { recheck(question) }
    }

    mutating func recheckAll() { for waiter in allWaiters { for question in waiter.questions { recheck(question) } } }

    mutating func recheck(_ question: AwaitElements) {
        guard queues[question]?.needsCheck == false else { return }
        queues[question]?.needsCheck = true
        questionsToCheck.append(question)
    }

    mutating func takeQuestionsToCheck(atMost countMax: Int) -> [AwaitElements] {
        var questions: [AwaitElements] = []
        while questions.count < countMax, let question = questionsToCheck.popFirst() {
            guard queues[question]?.needsCheck == true else { continue }
            queues[question]?.needsCheck = false
            questions.append(question)
        }
        return questions
    }
}
