import Glibc

/// A shared lock on a generation's directory. It keeps `decree backup --follow` from deleting that generation, and all later ones, while a
/// tool reads them.
package final class GenerationReadLock: Sendable {
    private let descriptor: Int32

    /// Takes the lock if possible. A failure is ignored, and the tool then reads without the lock.
    init(_ directory: String) {
        descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        if descriptor >= 0 { flock(descriptor, LOCK_SH | LOCK_NB) }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    static func isHeld(_ directory: String) -> Bool {
        let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        return flock(descriptor, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK
    }
}
