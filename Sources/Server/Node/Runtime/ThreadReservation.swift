import DecreeClusterFile
import DecreeNodeDirectory
import DecreeSQLite
import DecreeStorage

/// Starts idle placeholder threads, so that Dispatch and NIO can create theirs later within the thread limit. Neither library reports a
/// failure to create a thread: Dispatch retries forever, and NIO traps.
enum ThreadReservation {
    /// What Dispatch needs to make progress: its manager, a thread for tasks, and two for queues such as that of the log.
    static let dispatchThreadCount = 4

    /// Runs `body` while `count` threads are reserved. Throws if the process can't have that many more.
    static func withReservedThreads<Value>(_ count: Int, during body: () throws(ExitFailure) -> Value) throws(ExitFailure) -> Value {
        var threads: [SerialThread] = []
        defer { for thread in threads { thread.stop() } }
        do throws(StorageError) {
            while threads.count < count { threads.append(try SerialThread(name: "reserved")) }
        } catch {
            throw ExitFailure(error)
        }
        return try body()
    }
}
