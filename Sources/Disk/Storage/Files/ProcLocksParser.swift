/// Finds the locks of SQLite's write-ahead logs in Linux's list of file locks, `/proc/locks` (proc_locks(5)). They are byte locks of the
/// `-shm` file: 120 for the writer, 121 and 122 for checkpoints and recovery, 123 to 127 for readers
/// (<https://www.sqlite.org/walformat.html#wal_locks>).
package enum ProcLocksParser {
    private static let walLockByteOffsets: ClosedRange<UInt64> = 120...127

    /// Returns the sorted ids of the other processes that hold a write-ahead log lock on `file`. `table` is the text of `/proc/locks`. A
    /// process that only waits for a lock is left out.
    package static func lockHolderProcessIDs(of file: FileIdentity, inProcLocks table: String, excluding own: Int32) -> [Int32] {
        let locks = table.split(separator: "\n").compactMap(Lock.init).filter { lock in
            lock.inode == file.inode && lock.processID > 0 && lock.processID != own && lock.byteRange.overlaps(walLockByteOffsets)
        }
        // Prefer the locks on the file's device. If there are none, match by inode alone, since a layered file system may report different
        // devices for a file and its lock.
        let same = locks.filter { $0.device == file.device }
        return Set((same.isEmpty ? locks : same).map(\.processID)).sorted()
    }

    /// One line of `/proc/locks`, such as `1: POSIX  ADVISORY  READ 4711 08:01:131090 123 127`.
    private struct Lock {
        let processID: Int32
        let device: UInt64
        let inode: UInt64
        let byteRange: ClosedRange<UInt64>

        init?(_ line: Substring) {
            let words = line.split(separator: " ")
            guard words.count == 8, words[1] == "POSIX", let process = Int32(words[4]), let first = UInt64(words[6]) else { return nil }
            let place = words[5].split(separator: ":")
            guard place.count == 3, let major = UInt64(place[0], radix: 16), let minor = UInt64(place[1], radix: 16),
                let number = UInt64(place[2]), let last = words[7] == "EOF" ? .max : UInt64(words[7]), last >= first
            else { return nil }
            self.processID = process
            device = FileIdentity.device(major: major, minor: minor)
            self.inode = number
            byteRange = first...last
        }
    }
}

extension FileIdentity {
    /// The device number as `stat` reports it. This is makedev(3), which Swift can't call.
    package static func device(major: UInt64, minor: UInt64) -> UInt64 {
        (major & 0xFFF) << 8 | (major & ~0xFFF) << 32 | minor & 0xFF | (minor & ~0xFF) << 12
    }
}
