import DequeModule

/// Elements that wait for an answer, under ascending numbers. The lowest unanswered number is known without a search.
struct PendingRing<Element> {
    /// Every number below has been answered.
    private(set) var base: UInt64
    private var elements: Deque<Element?> = []

    /// How many still wait. `count` includes the answered ones behind the first of them.
    private(set) var openCount: Int = 0

    init(base: UInt64 = 1) { self.base = base }

    var next: UInt64 { base + UInt64(elements.count) }
    var count: Int { elements.count }
    var isEmpty: Bool { elements.isEmpty }

    mutating func append(_ element: Element) -> UInt64 {
        let number = next
        elements.append(element)
        openCount += 1
        return number
    }

    subscript(number: UInt64) -> Element? { number >= base && number < next ? elements[Int(number - base)] : nil }

    mutating func remove(_ number: UInt64) -> Element? {
        guard let element = self[number] else { return nil }
        elements[Int(number - base)] = nil
        openCount -= 1
        while let first = elements.first, first == nil {
            elements.removeFirst()
            base += 1
        }
        return element
    }

    /// The numbers that still wait for an answer, ascending.
    var numbers: [UInt64] { elements.indices.compactMap { elements[$0] == nil ? nil : base + UInt64($0) } }
}
