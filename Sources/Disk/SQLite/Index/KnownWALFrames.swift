import Synchronization

/// This process's own record of which page is in each frame of a write-ahead log. All connections to a table share one.
final class KnownWALFrames: Sendable {
    struct Frame {
        let page: UInt32
        /// For a commit frame, the size of the database in pages. Otherwise 0.
        let pageCount: UInt32
        /// The index of the previous frame that holds the same database page, or -1 if there is none.
        fileprivate let previousFrameOfPage: Int32
        /// Whether a checkpoint of this process wrote the frame into the database file.
        var isCheckpointed = false
    }

    struct State {
        /// The log's salt, which changes at each restart of the log. Nil while nothing is known of the log.
        private(set) var salt: UInt64?
        private(set) var frames: [Frame] = []
        private(set) var committedFrameCount = 0
        /// A change counter. A thread can read the write-ahead log's file without holding the lock, and then compare it to detect a change.
        private(set) var version = 0
        private var newestFrameByPage: [UInt32: Int32] = [:]

        mutating func restart(salt: UInt64?) {
            self.salt = salt
            frames.removeAll(keepingCapacity: frames.count < KnownWALFrames.framesKeptMax && salt != nil)
            newestFrameByPage.removeAll(keepingCapacity: frames.capacity > 0)
            committedFrameCount = 0
            version += 1
        }

        mutating func append(_ header: WALLayout.FrameHeader) {
            let previousFrameOfPage = newestFrameByPage.updateValue(Int32(truncatingIfNeeded: frames.count), forKey: header.page) ?? -1
            frames.append(Frame(page: header.page, pageCount: UInt32(header.pageCount), previousFrameOfPage: previousFrameOfPage))
            version += 1
        }

        mutating func truncate(_ count: Int) {
            while frames.count > count, let last = frames.popLast() {
                newestFrameByPage[last.page] = last.previousFrameOfPage < 0 ? nil : last.previousFrameOfPage
                version += 1
            }
        }

        /// Marks the first `frameCount` frames as committed, and drops the uncommitted ones after them.
        mutating func commit(frameCount: Int) {
            truncate(max(frameCount, committedFrameCount))
            committedFrameCount = frames.count
        }

        mutating func markCheckpointed(ofFrame frame: Int) { frames[frame].isCheckpointed = true }

        /// Returns the page's newest frame before `end`, and whether a later frame of it was already copied to the database file.
        func frame(of page: UInt32, before end: Int) -> (frame: Int?, isLaterFrameCheckpointed: Bool) {
            var (frame, isLaterFrameCheckpointed) = (Int(newestFrameByPage[page] ?? -1), false)
            while frame >= end {
                isLaterFrameCheckpointed = isLaterFrameCheckpointed || frames[frame].isCheckpointed
                frame = Int(frames[frame].previousFrameOfPage)
            }
            return (frame < 0 ? nil : frame, isLaterFrameCheckpointed)
        }

        /// The newest committed frame of each page, unless this process has checkpointed it or the page was truncated away.
        var uncheckpointedFrames: [(frame: Int, page: UInt32)] {
            guard let pageCount = frames.prefix(committedFrameCount).last?.pageCount else { return [] }
            return (0..<committedFrameCount).compactMap { index in
                let page = frames[index].page
                guard !frames[index].isCheckpointed, page <= pageCount, frame(of: page, before: committedFrameCount).frame == index else {
                    return nil
                }
                return (index, page)
            }
        }
    }

    /// If a long-running reader made the log grow beyond this many frames, the memory for tracking them is freed when the log restarts.
    private static let framesKeptMax = 16_384

    /// The known frames. Never wait for the disk under this lock, since event loops take it.
    let state = Mutex(State())
    /// Whether the `-shm` was found damaged. All connections that share this record then refuse to read and write.
    let isIndexDamaged = Atomic(false)
}
