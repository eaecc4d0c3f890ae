import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeRows
import DequeModule

/// A blocked client's request to be woken, as the leader stores it. It ends at `expiresAt`, and the client's node then sends another.
final class Waiter {
    /// Identifies the client over all its requests.
    struct Client: Hashable {
        let node: NodeID
        let arrival: Int64
    }

    let id: QueryID
    let client: Client
    /// The queries that tell whether the client can be woken: one for each of its keys, in their order. Clients that wait for the same
    /// thing have equal questions.
    let questions: [AwaitElements]
    let until: Instant
    fileprivate(set) var isGone: Bool = false
    /// Whether the client has just blocked, and the leader has yet to check that none of its keys has the wrong type.
    var isNew: Bool

    init(_ id: QueryID, _ command: AwaitElements, until: Instant) {
        self.id = id
        self.until = until
        isNew = !command.hasWaited
        client = Client(node: id.node, arrival: command.arrival)
        questions = command.keys.indices.map { index in
            var awaited = command.awaited
            if case .entries(let ids) = awaited { awaited = .entries([ids[index]]) }
            return AwaitElements(keys: [command.keys[index]], awaited: awaited, hasWaited: true)
        }
    }
}

/// A leader's blocked clients, in one queue for each question (a key, and what is awaited there). The queues are indexed by key, so a
/// changed key costs no pass over all waiters.
struct WaitingLines {
    private struct Line {
        /// Ascending by arrival.
        var waiters: Deque<Waiter> = []
        var isUnchecked: Bool = false
    }

    private var lines: [AwaitElements: Line] = [:]
    /// The questions about each key, each with the serial number of its queue. The numbers give rechecks a deterministic order.
    private var questionsByKey: [Key: [AwaitElements: Int]] = [:]
    private var lastLineNumber: Int = 0
    private var byClient: [Waiter.Client: [Waiter]] = [:]
    /// All waiters, ascending by `expiresAt`. One that has been removed stays here until it reaches the front.
    private var byDeadline: Deque<Waiter> = []
    /// The questions that the table has to be asked again. Some may have no queue any more.
    private var unchecked: Deque<AwaitElements> = []

    var isEmpty: Bool { byDeadline.isEmpty }
    var all: [Waiter] { byDeadline.filter { !$0.isGone } }
    var firstDue: Waiter? { byDeadline.first }

    func waiters(of client: Waiter.Client) -> [Waiter] { byClient[client] ?? [] }
    func waiters(asking question: AwaitElements) -> [Waiter] { Array(lines[question]?.waiters ?? []) }
    func first(asking question: AwaitElements) -> Waiter? { lines[question]?.waiters.first }

    mutating func insert(_ waiter: Waiter) {
        byClient[waiter.client, default: []].append(waiter)
        byDeadline.append(waiter)
        for question in waiter.questions {
            if lines[question] == nil {
                lastLineNumber += 1
                questionsByKey[question.keys[0], default: [:]][question] = lastLineNumber
            }
            let index = Self.end(of: waiter.client.arrival, in: lines[question]?.waiters ?? [])
            lines[question, default: Line()].waiters.insert(waiter, at: index)
            recheck(question)
        }
    }

    mutating func remove(_ waiter: Waiter) {
        guard !waiter.isGone else { return }
        waiter.isGone = true
        byClient[waiter.client]?.removeAll { $0 === waiter }
        if byClient[waiter.client]?.isEmpty == true { byClient[waiter.client] = nil }
        while byDeadline.first?.isGone == true { byDeadline.removeFirst() }
        invariant(byClient.isEmpty == byDeadline.isEmpty, "both indexes are empty once the last waiter is removed")
        for question in waiter.questions {
            guard let index = lines[question].flatMap({ Self.index(of: waiter, in: $0.waiters) }) else { continue }
            lines[question]?.waiters.remove(at: index)
            guard lines[question]?.waiters.isEmpty == true else { continue }
            lines[question] = nil
            questionsByKey[question.keys[0]]?[question] = nil
            if questionsByKey[question.keys[0]]?.isEmpty == true { questionsByKey[question.keys[0]] = nil }
        }
    }

    private static func index(of waiter: Waiter, in waiters: Deque<Waiter>) -> Int? {
        waiters[..<end(of: waiter.client.arrival, in: waiters)].lastIndex { $0 === waiter }
    }

    /// The index of the first waiter that has arrived later.
    private static func end(of arrival: Int64, in waiters: Deque<Waiter>) -> Int {
        var low = 0
        var high = waiters.count
        while low < high {
            let middle = (low + high) / 2
            if waiters[middle].client.arrival <= arrival { low = middle + 1 } else { high = middle }
        }
        return low
    }

    // MARK: Checks

    mutating func recheck(key: Key) {
        guard let questions = questionsByKey[key] else { return }
        for (question, _) in questions.sorted(by: { $0.value < $1.value }) { recheck(question) }
    }

    mutating func recheckAll() { for waiter in all { for question in waiter.questions { recheck(question) } } }

    mutating func recheck(_ question: AwaitElements) {
        guard lines[question]?.isUnchecked == false else { return }
        lines[question]?.isUnchecked = true
        unchecked.append(question)
    }

    mutating func takeUnchecked(atMost countMax: Int) -> [AwaitElements] {
        var questions: [AwaitElements] = []
        while questions.count < countMax, let question = unchecked.popFirst() {
            guard lines[question]?.isUnchecked == true else { continue }
            lines[question]?.isUnchecked = false
            questions.append(question)
        }
        return questions
    }
}
