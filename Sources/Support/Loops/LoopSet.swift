package import NIOCore
import Synchronization

/// The event loops of a node, each with an inbox for work from the others (docs/adr/0015-event-loops-share-inboxes.md).
package final class LoopSet: Sendable {
    package let eventLoops: [any EventLoop]
    let inboxes: [Inbox]
    /// How many inboxes hold more than `backlogBytesMax`.
    let backloggedLoopCount = Atomic(0)
    let backlogBytesMax: Int

    /// A loop counts as behind once its inbox holds more than `backlogBytesMax`. The inbox is full at eight times that size.
    package init(_ eventLoops: [any EventLoop], backlogBytesMax: Int = 8 << 20) {
        self.eventLoops = eventLoops
        self.backlogBytesMax = backlogBytesMax
        inboxes = eventLoops.map { _ in Inbox() }
    }

    package var count: Int { eventLoops.count }

    /// Whether any loop is behind. While one is, no loop should accept client requests.
    package var isAnyBehind: Bool { backloggedLoopCount.load(ordering: .relaxed) > 0 }

    /// Whether the inbox of the loop at `index` is full. If so, the caller should drop work that may be lost, instead of posting it.
    package func isFull(_ index: Int) -> Bool { inboxes[index].byteCount.load(ordering: .relaxed) > 8 * backlogBytesMax }
}

/// A loop's queue of posted work. All senders share one queue, so that an item never runs before the item that caused it.
final class Inbox: Sendable {
    struct State {
        var work: [@Sendable () -> Void] = []
        var wake: (@Sendable () -> Void)?
        /// Whether `wake` has been called, and the loop has not woken up yet.
        var isWakeUpPending = false
    }

    let state = Mutex(State())
    /// The size of the queued work in bytes; 0 only if the queue is empty. It changes only under the lock of `state`.
    let byteCount = Atomic(0)

    func wakeIfNeeded() {
        let wake: (@Sendable () -> Void)? = state.withLock { state in
            guard !state.work.isEmpty, !state.isWakeUpPending, let wake = state.wake else { return nil }
            state.isWakeUpPending = true
            return wake
        }
        wake?()
    }
}
