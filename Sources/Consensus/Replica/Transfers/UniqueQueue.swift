import DecreeInvariants
import DequeModule

/// A FIFO queue without duplicates: an element that is queued already is not added again.
struct UniqueQueue<Element: Hashable> {
    private var order: Deque<Element> = []
    private var waiting: Set<Element> = []

    var count: Int { order.count }
    var isEmpty: Bool { order.isEmpty }

    func contains(_ element: Element) -> Bool { waiting.contains(element) }

    /// Adds the element at the end. Returns false, and does nothing, if it is queued already.
    mutating func append(_ element: Element) -> Bool {
        guard waiting.insert(element).inserted else { return false }
        order.append(element)
        return true
    }

    mutating func removeAll(where isRemoved: (Element) -> Bool) {
        waiting.subtract(order.filter(isRemoved))
        order.removeAll(where: isRemoved)
    }

    mutating func removeFirst(atMost limit: Int) -> [Element] {
        let taken = Array(order.prefix(limit))
        order.removeFirst(taken.count)
        waiting.subtract(taken)
        invariant(order.count == waiting.count, "the queue and the set hold the same elements")
        return taken
    }
}
