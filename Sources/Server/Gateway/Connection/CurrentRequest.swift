import DecreeRESP
import NIOCore

/// What admission control and the slow log need to know about the request that a connection is currently starting.
struct CurrentRequest {
    var startedAt: NIODeadline = .uptimeNanoseconds(0)
    /// The request's estimated cost for admission control, where a short `SET` is 1. For `EXEC`, the cost of the whole transaction.
    private(set) var work: Int = 0
    private var slowLogCopies = RequestCopies()
    private var slowLogCopy: RequestCopies.Handle?

    mutating func countWork(of arguments: Arguments, byteCount: Int, isInTransaction: Bool) {
        work = (isInTransaction ? work : 0) + Admission.work(of: arguments, byteCount: byteCount)
    }

    /// Copies the request for the slow log. `isOnlyRequest` says that all earlier requests are answered, so that their copies can be
    /// discarded.
    mutating func copyForSlowLog(of arguments: Arguments, isOnlyRequest: Bool) {
        if isOnlyRequest {
            slowLogCopies.removeAll()
        } else if slowLogCopies.isFull {
            slowLogCopies = RequestCopies()
        }
        slowLogCopy = slowLogCopies.copy(arguments)
    }

    mutating func takeSlowLogCopy() -> RequestCopies.Handle? { slowLogCopy.take() }
}
