import Synchronization

/// The process's own record of which page each frame of a write-ahead log has. The connections to a table share one.
final class LogFrames: Sendable {
    struct Frame {
        let page: UInt32
        /// The size of the database if the frame commits, and otherwise 0.
        let pageCount: UInt32
        /// The page's frame before this one, or -1.
        fileprivate let previous: Int32
        /// A checkpoint of this process has written it into the file.
        var isCopied = false
    }

    struct State {
        /// Nil while nothing is known of the log.
        private(set) var salt: UInt64?
        private(set) var frames: [Frame] = []
        private(set) var committedCount = 0
        /// Grows with each change, so that a thread can read the log without the lock.
        private(set) var version = 0
        private var newest: [UInt32: Int32] = [:]

        mutating func restart(salt: UInt64?) {
            self.salt = salt
            frames.removeAll(keepingCapacity: frames.count < LogFrames.framesKeptMax && salt != nil)
            newest.removeAll(keepingCapacity: frames.capacity > 0)
            committedCount = 0
            version += 1
        }

        mutating func append(_ header: LogLayout.FrameHeader) {
            let previous = newest.updateValue(Int32(truncatingIfNeeded: frames.count), forKey: header.page) ?? -1
            frames.append(Frame(page: header.page, pageCount: UInt32(header.pageCount), previous: previous))
            version += 1
        }

        mutating func keepFirst(_ count: Int) {
            while frames.count > count, let last = frames.popLast() {
                newest[last.page] = last.previous < 0 ? nil : last.previous
                version += 1
            }
        }

        /// Drops the frames behind the last commit, which has so many.
        mutating func commit(frameCount: Int) {
            keepFirst(max(frameCount, committedCount))
            committedCount = frames.count
        }

        mutating func recordCopy(ofFrame frame: Int) { frames[frame].isCopied = true }

        /// The page's newest frame before `end`, and whether the file has a later one.
        func frame(of page: UInt32, before end: Int) -> (frame: Int?, isOvertaken: Bool) {
            var (frame, isOvertaken) = (Int(newest[page] ?? -1), false)
            while frame >= end {
                isOvertaken = isOvertaken || frames[frame].isCopied
                frame = Int(frames[frame].previous)
            }
            return (frame < 0 ? nil : frame, isOvertaken)
        }

        /// The frames that the file needs, and that no checkpoint of this process has copied.
        var uncopied: [(frame: Int, page: UInt32)] {
            guard let pageCount = frames.prefix(committedCount).last?.pageCount else { return [] }
            return (0..<committedCount).compactMap { index in
                let page = frames[index].page
                guard !frames[index].isCopied, page <= pageCount, frame(of: page, before: committedCount).frame == index else { return nil }
                return (index, page)
            }
        }
    }

    /// The memory of a log that a long reader has made larger than this is given back.
    private static let framesKeptMax = 16_384

    /// Event loops take this lock, so nothing waits for the disk under it.
    let state = Mutex(State())
    /// Once the index was wrong, these connections read and write nothing more.
    let isIndexDamaged = Atomic(false)
}
