import Glibc

/// Detects when a process on this machine lists a directory, which is the first thing that any copying tool does
/// (docs/internals/backups.md, "Copies of its directory").
final class DirectoryListingWatcher {
    private let descriptor: Int32
    private var listingCount: Int = 0

    /// Nil if inotify is unavailable, as when its limit on instances is reached.
    init?(_ directory: String) {
        descriptor = inotify_init1(O_NONBLOCK | O_CLOEXEC)
        guard descriptor >= 0, inotify_add_watch(descriptor, directory, UInt32(IN_ACCESS)) >= 0 else { return nil }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    /// A counter that increases whenever the directory was listed since the last call.
    func count() -> Int {
        // An event is four 32-bit words followed by a name. The fourth word is the name's length.
        var words: [UInt32] = Array(repeating: 0, count: 1024)
        while case let byteCount = read(descriptor, &words, 4 * words.count), byteCount > 0 {
            var index = 0
            while index < byteCount / 4 {
                let nameBytes = Int(words[index + 3])
                // Count the events without a name, as file reads have one. That includes queue overflows, which may hide a listing.
                if nameBytes == 0 { listingCount += 1 }
                index += 4 + nameBytes / 4
            }
        }
        return listingCount
    }
}
