import DecreeGateway
import DecreeStatus
import Synchronization

/// State that other parts of a node publish for its status and its HTTP port. Thread-safe.
final class SharedNodeInfo: Sendable {
    /// A random ID for this start of the node: 40 hexadecimal digits.
    let runID: String = (0..<40).map { _ in String(Int.random(in: 0..<16), radix: 16) }.joined()
    private let newestBackupTime = Mutex<UInt64?>(nil)
    private let currentUsers: Mutex<Users>

    init(users: Users) { currentUsers = Mutex(users) }

    /// The age of the newest backup. Nil if no backup is known, or if its time is implausible by this node's clock.
    var backupAge: BackupAge? { newestBackupTime.withLock { $0 }.flatMap { BackupAge(until: $0, now: WallClock.microseconds() / 1000) } }

    /// Records that the newest backup has all writes up to `time`, which comes from the map and is in milliseconds since 1970.
    func recordBackupTime(until time: UInt64) { newestBackupTime.withLock { $0 = time } }

    var users: Users {
        get { currentUsers.withLock { $0 } }
        set { currentUsers.withLock { $0 = newValue } }
    }
}
