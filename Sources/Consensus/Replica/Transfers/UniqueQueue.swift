import DequeModule

/// Elements in the order of their arrival. One that waits already is not added again.
struct UniqueQueue<Element: Hashable> {
    private var order: Deque<Element> = []
    private var waiting: Set<Element> = []

    var count: Int { order.count }
    var isEmpty: Bool { order.isEmpty }

    func contains(_ element: Element) -> Bool { waiting.contains(element) }

    /// Returns false if the element waits already.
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
        return taken
    }
}
