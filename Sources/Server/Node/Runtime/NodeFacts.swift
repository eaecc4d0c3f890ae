import DecreeGateway
import DecreeStatus
import Synchronization

/// What some parts of a node learn, and its status and its HTTP port need. May be used on any thread.
final class NodeFacts: Sendable {
    /// Tells this start of the node from any other: 40 hexadecimal digits.
    let runID: String = (0..<40).map { _ in String(Int.random(in: 0..<16), radix: 16) }.joined()
    private let newestBackup = Mutex<UInt64?>(nil)
    private let currentUsers: Mutex<Users>

    init(users: Users) { currentUsers = Mutex(users) }

    /// Nil if no backup is known, or if this node's clock contradicts its time.
    var backupAge: BackupAge? { newestBackup.withLock { $0 }.flatMap { BackupAge(until: $0, now: WallClock.microseconds() / 1000) } }

    /// `time` is what the map says: until when the newest backup has all writes, in milliseconds since 1970.
    func noteBackup(until time: UInt64) { newestBackup.withLock { $0 = time } }

    var users: Users {
        get { currentUsers.withLock { $0 } }
        set { currentUsers.withLock { $0 = newValue } }
    }
}
