import DecreePaxos
import DecreeReplica
import Synchronization
import Testing

@Suite("Storage's completions wake the event loop only if a replica waits for them")
struct StorageMailboxTests {
    private let mailbox = StorageMailbox()
    private let notified = Notified()
    private let onlyCommits = CompletionWakeFilter(includesLedgerCommits: true, includesAppliedEntries: false)
    private let committed = StorageEvent.ledgerCommitted(SyncReceipt(committed: LedgerWrite(number: 1)))

    private final class Notified: Sendable {
        let count = Atomic(0)
    }

    init() {
        mailbox.startNotifying { [notified] in notified.count.add(1, ordering: .relaxed) }
    }

    private var count: Int { notified.count.load(ordering: .relaxed) }

    private func applied(_ slot: UInt64) -> StorageEvent { .entriesApplied(upTo: Slot(slot), []) }

    @Test func completionsPostedTogetherNotifyOnce() {
        mailbox.post(applied(1), fromShard: 0)
        mailbox.post(committed, fromShard: 1)
        #expect(count == 1)
        #expect(mailbox.takeCompletions().map(\.ordinal) == [0, 1])
        mailbox.post(applied(2), fromShard: 0)
        #expect(count == 2)
    }

    /// At startup, a node opens all replicas before it creates their servers. Some have rolled their tables forward by then, and report
    /// that only once.
    @Test func completionIsKeptUntilItsReplicaExists() {
        mailbox.post(applied(1), fromShard: 0)
        mailbox.post(applied(1), fromShard: 1)
        #expect(mailbox.takeCompletions { $0 == 0 }.map(\.ordinal) == [0])
        #expect(mailbox.takeCompletions().map(\.ordinal) == [1])
    }

    @Test func removingReplicaDiscardsItsQueuedCompletionsAndFilter() {
        #expect(!mailbox.setAwaitedCompletions(onlyCommits, ofShard: 0))
        mailbox.post(applied(1), fromShard: 0)
        mailbox.discardCompletions(0)
        #expect(mailbox.takeCompletions().isEmpty)
        mailbox.post(applied(2), fromShard: 0)
        #expect(count == 1)
    }

    @Test func unawaitedCompletionIsDeliveredBeforeNextAwaitedOne() {
        #expect(!mailbox.setAwaitedCompletions(onlyCommits, ofShard: 0))
        mailbox.post(applied(1), fromShard: 0)
        #expect(count == 0)
        mailbox.post(committed, fromShard: 0)
        #expect(count == 1)
        let completions = mailbox.takeCompletions()
        guard case .entriesApplied? = completions.first?.event, case .ledgerCommitted? = completions.last?.event, completions.count == 2
        else {
            Issue.record("not in their order: \(completions)")
            return
        }
    }

    @Test func awaitedCompletionsAreTrackedPerShard() {
        #expect(!mailbox.setAwaitedCompletions(onlyCommits, ofShard: 1))
        mailbox.post(applied(1), fromShard: 1)
        #expect(count == 0)
        mailbox.post(applied(1), fromShard: 0)
        #expect(count == 1)
    }

    @Test func awaitingAnAlreadyQueuedCompletionReportsItImmediately() {
        #expect(!mailbox.setAwaitedCompletions(onlyCommits, ofShard: 0))
        mailbox.post(applied(1), fromShard: 0)
        #expect(
            !mailbox.setAwaitedCompletions(CompletionWakeFilter(includesLedgerCommits: false, includesAppliedEntries: false), ofShard: 0))
        #expect(mailbox.setAwaitedCompletions(.all, ofShard: 0))
        #expect(mailbox.takeCompletions().count == 1)
        #expect(!mailbox.setAwaitedCompletions(onlyCommits, ofShard: 0))
    }
}

@Suite("A follower's table takes many entries at a time")
struct TableFeedTests {
    private let start = Instant(nanoseconds: 5_000_000_000)

    private func entries(_ slots: ClosedRange<UInt64>) -> [SlottedEntry] {
        slots.map { SlottedEntry(slot: Slot($0), entry: Entry(ballot: .zero, stamp: .zero, content: .noOperation)) }
    }

    @Test func bufferedEntriesAreFlushedAfterTenMilliseconds() {
        var feed = ChosenEntryBuffer()
        #expect(!feed.isFlushDue(at: start))
        feed.add(entries(1...2), at: start)
        feed.add(entries(3...3), at: start + .milliseconds(9))
        #expect(!feed.isFlushDue(at: start + .milliseconds(9)))
        #expect(feed.isFlushDue(at: start + .milliseconds(10)))
        #expect(feed.takeEntries().map(\.slot) == [Slot(1), Slot(2), Slot(3)])
        #expect(!feed.isFlushDue(at: start + .milliseconds(20)), "nothing is left")
        feed.add(entries(4...4), at: start + .milliseconds(20))
        #expect(!feed.isFlushDue(at: start + .milliseconds(29)), "its own time counts")
    }

    @Test func bufferIsFlushedImmediatelyAt64Entries() {
        var feed = ChosenEntryBuffer()
        feed.add(entries(1...63), at: start)
        #expect(!feed.isFlushDue(at: start))
        feed.add(entries(64...64), at: start)
        #expect(feed.isFlushDue(at: start))
    }
}
