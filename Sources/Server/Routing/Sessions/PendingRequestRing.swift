import DecreeInvariants
import DequeModule

/// A queue of requests that wait for an answer, numbered consecutively. They can be removed in any order, and the lowest unanswered number
/// is known without a search.
struct PendingRequestRing<Element> {
    /// The number of the oldest unanswered request, or `nextNumber` if there is none.
    private(set) var lowestUnansweredNumber: UInt64
    private var elements: Deque<Element?> = []

    /// How many requests are unanswered. `elements` can be longer, since it keeps a nil for each request that was answered out of order.
    private(set) var unansweredCount: Int = 0

    init(lowestUnansweredNumber: UInt64 = 1) { self.lowestUnansweredNumber = lowestUnansweredNumber }

    var nextNumber: UInt64 { lowestUnansweredNumber + UInt64(elements.count) }
    var countIncludingAnswered: Int { elements.count }
    var isEmpty: Bool { elements.isEmpty }

    mutating func append(_ element: Element) -> UInt64 {
        let number = nextNumber
        elements.append(element)
        unansweredCount += 1
        return number
    }

    subscript(number: UInt64) -> Element? {
        number >= lowestUnansweredNumber && number < nextNumber ? elements[Int(number - lowestUnansweredNumber)] : nil
    }

    mutating func remove(_ number: UInt64) -> Element? {
        guard let element = self[number] else { return nil }
        elements[Int(number - lowestUnansweredNumber)] = nil
        unansweredCount -= 1
        while let first = elements.first, first == nil {
            elements.removeFirst()
            lowestUnansweredNumber += 1
        }
        invariant((unansweredCount == 0) == elements.isEmpty, "a ring that is not empty begins with an unanswered element")
        return element
    }

    /// The numbers of the requests that still wait for an answer, ascending.
    var unansweredNumbers: [UInt64] { elements.indices.compactMap { elements[$0] == nil ? nil : lowestUnansweredNumber + UInt64($0) } }
}
