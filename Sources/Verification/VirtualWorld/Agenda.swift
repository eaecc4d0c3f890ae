package import DecreePaxos
import HeapModule

/// Virtual time, and an event queue. Events happen in order of time; events of the same time happen in the order in which they were added.
package final class Agenda {
    package private(set) var now = Instant.zero
    private var heap: Heap<Item> = []
    private var asked: UInt64 = 0

    package init() {}

    private struct Item: Comparable {
        let at: Instant
        let order: UInt64
        let body: () -> Void

        static func == (left: Item, right: Item) -> Bool { left.order == right.order }
        static func < (left: Item, right: Item) -> Bool { left.at != right.at ? left.at < right.at : left.order < right.order }
    }

    package func add(at instant: Instant, _ body: @escaping () -> Void) {
        asked += 1
        heap.insert(Item(at: max(now, instant), order: asked, body: body))
    }

    package func after(_ span: TimeSpan, _ body: @escaping () -> Void) { add(at: now + span, body) }

    /// Removes the next event at or before `end`, and moves time to it. If there is none, time moves to `end`.
    package func next(until end: Instant) -> (() -> Void)? {
        guard let first = heap.min, first.at <= end else {
            now = max(now, end)
            return nil
        }
        heap.removeMin()
        now = first.at
        return first.body
    }

    /// Cancels all events.
    package func removeAll() { heap = [] }
}
