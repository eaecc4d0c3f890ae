import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeRows
import DequeModule

/// A blocked client's request to be woken, as the leader stores it. It ends at `expiresAt`, and the client's node then sends another.
final class BlockedRequest {
    /// Identifies a blocked client across the successive requests that its node sends for it.
    struct ClientID: Hashable {
        let node: NodeID
        let blockedAtMicroseconds: Int64
    }

    let id: QueryID
    let client: ClientID
    /// The queries that tell whether the client can be woken: one for each of its keys, in their order. They are equal for clients that
    /// wait for the same thing, so one check serves all of those.
    let wakeConditions: [AwaitElements]
    let expiresAt: Instant
    fileprivate(set) var isRemovedFromQueues: Bool = false
    /// Whether the client has just blocked, and the leader has yet to check that none of its keys has the wrong type.
    var needsKeyTypeCheck: Bool

    init(_ id: QueryID, _ command: AwaitElements, expiresAt: Instant) {
        self.id = id
        self.expiresAt = expiresAt
        needsKeyTypeCheck = !command.hasWaited
        client = ClientID(node: id.node, blockedAtMicroseconds: command.arrival)
        wakeConditions = command.keys.indices.map { index in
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
        var waiters: Deque<BlockedRequest> = []
        var needsCheckForElements: Bool = false
    }

    private var queuesByWakeCondition: [AwaitElements: Queue] = [:]
    /// For each key, the conditions that clients wait for on it, each with a number that gives the order in which their queues were
    /// created. Sorting by these numbers makes the order of checks deterministic.
    private var queueNumbersByKey: [Key: [AwaitElements: Int]] = [:]
    private var createdQueueCount: Int = 0
    private var waitersByClient: [BlockedRequest.ClientID: [BlockedRequest]] = [:]
    /// All waiters, ascending by `expiresAt`. One that has been removed stays here until it reaches the front.
    private var waitersByDeadline: Deque<BlockedRequest> = []
    /// The wake conditions that have to be checked against the table again. Some may have no waiters any more.
    private var wakeConditionsToCheck: Deque<AwaitElements> = []

    var isEmpty: Bool { waitersByDeadline.isEmpty }
    var allWaiters: [BlockedRequest] { waitersByDeadline.filter { !$0.isRemovedFromQueues } }
    var nextToExpire: BlockedRequest? { waitersByDeadline.first }

    func waiters(of client: BlockedRequest.ClientID) -> [BlockedRequest] { waitersByClient[client] ?? [] }
    func waiters(waitingFor question: AwaitElements) -> [BlockedRequest] { Array(queuesByWakeCondition[question]?.waiters ?? []) }
    func firstWaiter(waitingFor question: AwaitElements) -> BlockedRequest? { queuesByWakeCondition[question]?.waiters.first }

    mutating func insert(_ waiter: BlockedRequest) {
        waitersByClient[waiter.client, default: []].append(waiter)
        waitersByDeadline.append(waiter)
        for question in waiter.wakeConditions {
            if queuesByWakeCondition[question] == nil {
                createdQueueCount += 1
                queueNumbersByKey[question.keys[0], default: [:]][question] = createdQueueCount
            }
            let index = Self.insertionIndex(of: waiter.client.blockedAtMicroseconds, in: queuesByWakeCondition[question]?.waiters ?? [])
            queuesByWakeCondition[question, default: Queue()].waiters.insert(waiter, at: index)
            scheduleElementCheck(question)
        }
    }

    mutating func remove(_ waiter: BlockedRequest) {
        guard !waiter.isRemovedFromQueues else { return }
        waiter.isRemovedFromQueues = true
        waitersByClient[waiter.client]?.removeAll { $0 === waiter }
        if waitersByClient[waiter.client]?.isEmpty == true { waitersByClient[waiter.client] = nil }
        while waitersByDeadline.first?.isRemovedFromQueues == true { waitersByDeadline.removeFirst() }
        invariant(waitersByClient.isEmpty == waitersByDeadline.isEmpty, "both indexes are empty once the last waiter is removed")
        for question in waiter.wakeConditions {
            guard let index = queuesByWakeCondition[question].flatMap({ Self.index(of: waiter, in: $0.waiters) }) else { continue }
            queuesByWakeCondition[question]?.waiters.remove(at: index)
            guard queuesByWakeCondition[question]?.waiters.isEmpty == true else { continue }
            queuesByWakeCondition[question] = nil
            queueNumbersByKey[question.keys[0]]?[question] = nil
            if queueNumbersByKey[question.keys[0]]?.isEmpty == true { queueNumbersByKey[question.keys[0]] = nil }
        }
    }

    private static func index(of waiter: BlockedRequest, in waiters: Deque<BlockedRequest>) -> Int? {
        waiters[..<insertionIndex(of: waiter.client.blockedAtMicroseconds, in: waiters)].lastIndex { $0 === waiter }
    }

    /// Returns the index of the first waiter whose client blocked later than `arrival`.
    private static func insertionIndex(of arrival: Int64, in waiters: Deque<BlockedRequest>) -> Int {
        var low = 0
        var high = waiters.count
        while low < high {
            let middle = (low + high) / 2
            if waiters[middle].client.blockedAtMicroseconds <= arrival { low = middle + 1 } else { high = middle }
        }
        return low
    }

    // MARK: Scheduling checks for available elements

    mutating func scheduleElementCheck(key: Key) {
        guard let questions = queueNumbersByKey[key] else { return }
        for (question, _) in questions.sorted(by: { $0.value < $1.value }) { scheduleElementCheck(question) }
    }

    mutating func scheduleAllElementChecks() {
        for waiter in allWaiters { for question in waiter.wakeConditions { scheduleElementCheck(question) } }
    }

    mutating func scheduleElementCheck(_ question: AwaitElements) {
        guard queuesByWakeCondition[question]?.needsCheckForElements == false else { return }
        queuesByWakeCondition[question]?.needsCheckForElements = true
        wakeConditionsToCheck.append(question)
    }

    mutating func takeWakeConditionsToCheck(atMost countMax: Int) -> [AwaitElements] {
        var questions: [AwaitElements] = []
        while questions.count < countMax, let question = wakeConditionsToCheck.popFirst() {
            guard queuesByWakeCondition[question]?.needsCheckForElements == true else { continue }
            queuesByWakeCondition[question]?.needsCheckForElements = false
            questions.append(question)
        }
        return questions
    }
}
