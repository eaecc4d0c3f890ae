import DecreeSharding
import DecreeStatus
package import Dispatch
import Glibc
import Logging
import Synchronization

/// Writes lines to a reader that may be slow, stuck or gone. Callers never block, and a closed pipe does not end the process.
///
/// A line is dropped if `bytesMax` bytes are queued already, or if the write fails. Once writes succeed again, one line reports how many
/// were dropped.
package final class LineOutput: Sendable {
    /// The output for a node's log, and for the reason why it exits.
    package static let standardError = LineOutput(descriptor: STDERR_FILENO) { count, lossReason in
        LogLine.of(.warning, node: nil, shard: nil, "\(counted(count, "line")) of this log lost: \(lossReason)")
    }

    package static let bytesMax = 1 << 20

    private struct State {
        var queuedBytes = 0
        /// The number of lines that were dropped because the queue was full. Further lines are dropped until the queue has drained, so that
        /// the output has only one gap.
        var refusedLineCount = 0
        var lostLineCount = 0
        var lossReason = ""
        /// Whether the last line was only partly written, so that the next must begin with a line break.
        var isMidLine = false
    }

    private let descriptor: Int32
    private let makeLossReport: @Sendable (Int, String) -> String
    private let state = Mutex(State())
    /// Only this queue's thread writes, and it may get stuck in a write.
    private let queue = DispatchQueue(label: "decree.lines")

    /// `makeLossReport` makes the line that reports how many lines were lost, and why.
    package init(descriptor: Int32, makeLossReport: @escaping @Sendable (Int, String) -> String) {
        self.descriptor = descriptor
        self.makeLossReport = makeLossReport
    }

    /// Queues a line, and returns immediately. Control characters in the line are escaped.
    package func write(_ line: String) {
        let bytes = Array((PrintableText.line(line) + "\n").utf8)
        let isTaken = state.withLock { state in
            guard state.queuedBytes == 0 || state.refusedLineCount == 0 && state.queuedBytes + bytes.count <= Self.bytesMax else {
                state.refusedLineCount += 1
                return false
            }
            state.queuedBytes += bytes.count
            return true
        }
        if isTaken { queue.async { [self] in writeQueuedLine(bytes) } }
    }

    /// Waits until all queued lines are written or lost, and returns false on timeout. Use it before the process exits.
    @discardableResult
    package func flush(within time: DispatchTimeInterval = .seconds(1)) -> Bool {
        let done = DispatchSemaphore(value: 0)
        queue.async { done.signal() }
        return done.wait(timeout: .now() + time) == .success
    }

    // MARK: On the queue

    private func writeQueuedLine(_ line: [UInt8]) {
        let isOut = reportLoss() && tryWrite(line)
        let shouldReportLossNow = state.withLock { state in
            if !isOut { state.lostLineCount += 1 }
            state.queuedBytes -= line.count
            guard state.queuedBytes == 0, state.refusedLineCount > 0 else { return false }
            state.lostLineCount += state.refusedLineCount
            state.refusedLineCount = 0
            state.lossReason = "nobody took them in time"
            return isOut
        }
        if shouldReportLossNow { _ = reportLoss() }
    }

    /// Writes the line that reports lost lines, if any were lost. Returns false if that write fails.
    private func reportLoss() -> Bool {
        let (lostLineCount, lossReason) = state.withLock { ($0.lostLineCount, $0.lossReason) }
        guard lostLineCount > 0 else { return true }
        guard tryWrite(Array((makeLossReport(lostLineCount, lossReason) + "\n").utf8)) else { return false }
        state.withLock { $0.lostLineCount = 0 }
        return true
    }

    private func tryWrite(_ line: [UInt8]) -> Bool {
        let bytes = state.withLock { $0.isMidLine } ? [UInt8(ascii: "\n")] + line : line
        var sent = 0
        while sent < bytes.count {
            let count = bytes.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress.map { $0 + sent }, bytes.count - sent) }
            if count > 0 {
                sent += count
            } else if count < 0, errno == EAGAIN {
                // Wait until the descriptor is writable: another process that shares it has made it non-blocking.
                var poll = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                _ = Glibc.poll(&poll, 1, -1)
            } else if count == 0 || errno != EINTR {
                let lossReason = String(cString: strerror(errno))
                state.withLock { state in
                    state.lossReason = lossReason
                    if sent > 0 { state.isMidLine = true }
                }
                return false
            }
        }
        state.withLock { $0.isMidLine = false }
        return true
    }
}
