import Glibc
import Synchronization

/// A file of less than a sector that is overwritten often, and never synced.
package protocol SmallFile: Sendable {
    /// Overwrites the file with `bytes`, and creates it if needed. If that fails, the file keeps its former contents.
    func tryOverwrite(with bytes: UnsafeRawBufferPointer)
}

/// A `SmallFile` that keeps its file descriptor open, since opening the file would cost more than the write.
final class OpenSmallFile: SmallFile {
    private let path: String
    private let descriptor = Mutex<Int32>(-1)

    init(path: String) { self.path = path }

    deinit { descriptor.withLock { if $0 >= 0 { close($0) } } }

    func tryOverwrite(with bytes: UnsafeRawBufferPointer) {
        descriptor.withLock { descriptor in
            if descriptor < 0 { descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o640) }
            if descriptor >= 0 { _ = pwrite(descriptor, bytes.baseAddress, bytes.count, 0) }
        }
    }
}
