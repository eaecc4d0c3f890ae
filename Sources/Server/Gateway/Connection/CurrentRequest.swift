import DecreeRESP
import NIOCore

/// What admission control and the slow log need to know about the request that a connection has taken last.
struct CurrentRequest {
    var startedAt: NIODeadline = .uptimeNanoseconds(0)
    /// The request's work in the units of `Admission`. For `EXEC`, the work of its whole transaction.
    private(set) var work: Int = 0
    private var copies = RequestCopies()
    private var copy: RequestCopies.Handle?

    mutating func countWork(of arguments: Arguments, byteCount: Int, isInTransaction: Bool) {
        work = (isInTransaction ? work : 0) + Admission.work(of: arguments, byteCount: byteCount)
    }

    /// Copies the request for the slow log. `isOnlyRequest` says that all earlier requests are answered, so that their copies can be
    /// discarded.
    mutating func keepCopy(of arguments: Arguments, isOnlyRequest: Bool) {
        if isOnlyRequest {
            copies.forget()
        } else if copies.isFull {
            copies = RequestCopies()
        }
        copy = copies.copy(arguments)
    }

    mutating func takeCopy() -> RequestCopies.Handle? { copy.take() }
}
