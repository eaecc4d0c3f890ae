import DecreeInvariants
import DecreePaxos
import DecreeShardState
import DequeModule

/// The unanswered reads of one client connection at a replica. Only this type keeps them in order there (docs/internals/pipelines.md).
///
/// Reads go to the table in the order of their arrival, and are answered in that order. If the first has to be repeated, all are repeated.
final class ReadPipeline {
    struct ID: Hashable {
        let node: NodeID
        /// The client's connection. All of a node's reads without a connection share one pipeline.
        let connection: UInt64?
    }

    /// Refers to a read that is on its way to the table, so that its result can be recorded. After `pause` it refers to no read any more,
    /// and the result is dropped.
    struct StartedRead {
        let pipeline: ReadPipeline
        fileprivate let sequenceNumber: Int
        let arrivedAt: Instant

        var read: Read? { indexInPipeline.map { pipeline.reads[$0] } }
        private var indexInPipeline: Int? {
            sequenceNumber < pipeline.firstSequenceNumber ? nil : sequenceNumber - pipeline.firstSequenceNumber
        }

        func record(_ result: Read.Result) { if let indexInPipeline { pipeline.reads[indexInPipeline].result = result } }
    }

    /// The connection that the reads come from. Nil for a single read that keeps no order with others.
    let id: ID?
    private(set) var reads: Deque<Read> = []
    /// Whether the pipeline is in `ConfirmationWaits`.
    var awaitsConfirmation: Bool = false
    private var firstSequenceNumber = 0
    private var startedReadCount = 0
    private var isPaused = false
    /// Whether the pipeline has had a long-running read. The reads behind it may have waited for long, and have to be checked for timeouts.
    private(set) var hasHadLongRead = false
    /// How many reads may be started and unanswered. It falls to 1 after a long read, since the next ones are probably long too, and the
    /// table would try each of them in vain. Each short read raises it again.
    private var windowSize = ReadPipeline.windowSizeMax

    private static let windowSizeMax = 256
    /// Once this many reads are started, only a `GET` may start. Any other read can occupy the table for milliseconds.
    private static let expensiveReadsInFlightMax = 16

    init(id: ID?) { self.id = id }

    /// The next read that may go to the table, if any. The table serves all connections from one queue, so each connection may have only a
    /// limited number of reads there.
    var nextReadToStart: Read? {
        guard !isPaused, startedReadCount < reads.count, startedReadCount < windowSize else { return nil }
        let next = reads[startedReadCount]
        guard startedReadCount >= Self.expensiveReadsInFlightMax else { return next }
        if case .get = next.query { return next } else { return nil }
    }

    func append(_ read: Read) { reads.append(read) }

    func startNextRead() -> StartedRead {
        invariant(startedReadCount < reads.count, "only a read that waits can start")
        defer { startedReadCount += 1 }
        return StartedRead(
            pipeline: self, sequenceNumber: firstSequenceNumber + startedReadCount, arrivedAt: reads[startedReadCount].arrivedAt)
    }

    func removeFirst() -> Read {
        invariant(startedReadCount > 0, "only a read that has started is answered")
        firstSequenceNumber += 1
        startedReadCount -= 1
        windowSize = min(windowSize + 1, Self.windowSizeMax)
        return reads.removeFirst()
    }

    /// Pauses the pipeline, because its first read has to be repeated. The results of all started reads are dropped, including those that
    /// have not arrived yet. They could show an older state than the repeated read, which precedes them.
    func pause() {
        for index in 0..<startedReadCount { reads[index].result = nil }
        firstSequenceNumber += exchange(&startedReadCount, with: 0)
        isPaused = true
    }

    /// Resumes the pipeline after its first read, a long-running one, has been answered on another thread.
    func resumeAfterLongRead() {
        invariant(isPaused && startedReadCount == 1, "a long read runs alone")
        windowSize = 0
        hasHadLongRead = true
        isPaused = false
    }

    func resume(withExpiryClock time: (Read) -> ReadTime) {
        invariant(isPaused, "a pipeline waits in one place")
        for index in reads.indices { reads[index].pinnedReadTime = time(reads[index]) }
        windowSize = max(windowSize, 1)
        isPaused = false
    }
}
