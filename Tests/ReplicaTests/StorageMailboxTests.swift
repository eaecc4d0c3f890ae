import DecreePaxos
import DecreeReplica
import Synchronization
import Testing

@Suite("Storage's completions wake the event loop only if a replica waits for them")
struct StorageMailboxTests {
    private let mailbox = StorageMailbox()
    private let notified = Notified()
    private let onlyCommits = AwaitedCompletions(includesLedgerCommits: true, includesAppliedEntries: false)
    private let committed = StorageEvent.ledgerCommitted(SyncReceipt(committed: LedgerWrite(number: 1)))

    private final class Notified: Sendable {
        let count = Atomic(0)
    }

    init() {
        mailbox.open { [notified] in notified.count.add(1, ordering: .relaxed) }
    }

    private var count: Int { notified.count.load(ordering: .relaxed) }

    private func applied(_ slot: UInt64) -> StorageEvent { .applied(upTo: Slot(slot), []) }

    @Test func thoseThatComeTogetherNotifyOnce() {
        mailbox.post(applied(1), from: 0)
        mailbox.post(committed, from: 1)
        #expect(count == 1)
        #expect(mailbox.take().map(\.ordinal) == [0, 1])
        mailbox.post(applied(2), from: 0)
        #expect(count == 2)
    }

    /// A start opens all replicas before it makes their servers. Some have rolled their tables forward by then, and say so only once.
    @Test func whatComesBeforeItsReplicaIsKept() {
        mailbox.post(applied(1), from: 0)
        mailbox.post(applied(1), from: 1)
        #expect(mailbox.take { $0 == 0 }.map(\.ordinal) == [0])
        #expect(mailbox.take().map(\.ordinal) == [1])
    }

    @Test func aReplicaInheritsNothingFromARemovedOne() {
        #expect(!mailbox.setAwaited(onlyCommits, of: 0))
        mailbox.post(applied(1), from: 0)
        mailbox.discard(0)
        #expect(mailbox.take().isEmpty)
        mailbox.post(applied(2), from: 0)
        #expect(count == 1)
    }

    @Test func anUnawaitedCompletionComesInOrderWithTheNext() {
        #expect(!mailbox.setAwaited(onlyCommits, of: 0))
        mailbox.post(applied(1), from: 0)
        #expect(count == 0)
        mailbox.post(committed, from: 0)
        #expect(count == 1)
        let completions = mailbox.take()
        guard case .applied? = completions.first?.event, case .ledgerCommitted? = completions.last?.event, completions.count == 2 else {
            Issue.record("not in their order: \(completions)")
            return
        }
    }

    @Test func whatOneShardWaitsForIsNotWhatAnotherDoes() {
        #expect(!mailbox.setAwaited(onlyCommits, of: 1))
        mailbox.post(applied(1), from: 1)
        #expect(count == 0)
        mailbox.post(applied(1), from: 0)
        #expect(count == 1)
    }

    @Test func whatIsThereWhenItBecomesAwaitedIsSaid() {
        #expect(!mailbox.setAwaited(onlyCommits, of: 0))
        mailbox.post(applied(1), from: 0)
        #expect(!mailbox.setAwaited(AwaitedCompletions(includesLedgerCommits: false, includesAppliedEntries: false), of: 0))
        #expect(mailbox.setAwaited(.all, of: 0))
        #expect(mailbox.take().count == 1)
        #expect(!mailbox.setAwaited(onlyCommits, of: 0))
    }
}

@Suite("A follower's table takes many entries at a time")
struct TableFeedTests {
    private let start = Instant(nanoseconds: 5_000_000_000)

    private func entries(_ slots: ClosedRange<UInt64>) -> [SlottedEntry] {
        slots.map { SlottedEntry(slot: Slot($0), entry: Entry(ballot: .zero, stamp: .zero, content: .noOperation)) }
    }

    @Test func whatHasWaitedLongEnoughIsDue() {
        var feed = TableFeed()
        #expect(!feed.isDue(at: start))
        feed.add(entries(1...2), at: start)
        feed.add(entries(3...3), at: start + .milliseconds(9))
        #expect(!feed.isDue(at: start + .milliseconds(9)))
        #expect(feed.isDue(at: start + .milliseconds(10)))
        #expect(feed.takeEntries().map(\.slot) == [Slot(1), Slot(2), Slot(3)])
        #expect(!feed.isDue(at: start + .milliseconds(20)), "nothing is left")
        feed.add(entries(4...4), at: start + .milliseconds(20))
        #expect(!feed.isDue(at: start + .milliseconds(29)), "its own time counts")
    }

    @Test func muchIsDueAtOnce() {
        var feed = TableFeed()
        feed.add(entries(1...63), at: start)
        #expect(!feed.isDue(at: start))
        feed.add(entries(64...64), at: start)
        #expect(feed.isDue(at: start))
    }
}
