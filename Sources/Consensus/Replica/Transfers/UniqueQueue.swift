import DecreeInvariants
import DequeModule

/// A FIFO queue without duplicates: an element that is queued already is not added again.
struct UniqueQueue<Element: Hashable> {
    private var orderedElements: Deque<Element> = []
    private var elementSet: Set<Element> = []

    var count: Int { orderedElements.count }
    var isEmpty: Bool { orderedElements.isEmpty }

    func contains(_ element: Element) -> Bool { elementSet.contains(element) }

    /// Adds the element at the end. Returns false, and does nothing, if it is queued already.
    mutating func append(_ element: Element) -> Bool {
        guard elementSet.insert(element).inserted else { return false }
        orderedElements.append(element)
        return true
    }

    mutating func removeAll(where isRemoved: (Element) -> Bool) {
        elementSet.subtract(orderedElements.filter(isRemoved))
        orderedElements.removeAll(where: isRemoved)
    }

    mutating func removeFirst(atMost limit: Int) -> [Element] {
        let taken = Array(orderedElements.prefix(limit))
        orderedElements.removeFirst(taken.count)
        elementSet.subtract(taken)
        invariant(orderedElements.count == elementSet.count, "the queue and the set hold the same elements")
        return taken
    }
}
