import DecreeRESP
import NIOCore

/// What admission control and the slow log need to know about the request that a connection is currently starting.
struct CurrentRequestMetrics {
    var startedAt: NIODeadline = .uptimeNanoseconds(0)
    /// The request's estimated cost for admission control, where a short `SET` is 1. For `EXEC`, the cost of the whole transaction.
    private(set) var admissionWorkUnits: Int = 0
    private var slowLogArgumentBuffer = SlowLogRequestBuffer()
    private var argumentsForSlowLog: SlowLogRequestBuffer.RequestHandle?

    mutating func countWorkUnits(of arguments: Arguments, byteCount: Int, isInTransaction: Bool) {
        admissionWorkUnits = (isInTransaction ? admissionWorkUnits : 0) + AdmissionControl.workUnits(of: arguments, byteCount: byteCount)
    }

    /// Copies the request's arguments for the slow log. Pass true for `discardsEarlierCopies` only if all earlier requests are answered.
    mutating func copyForSlowLog(of arguments: Arguments, discardsEarlierCopies isOnlyRequest: Bool) {
        if isOnlyRequest {
            slowLogArgumentBuffer.removeAll()
        } else if slowLogArgumentBuffer.isFull {
            slowLogArgumentBuffer = SlowLogRequestBuffer()
        }
        argumentsForSlowLog = slowLogArgumentBuffer.storeTruncatedCopy(arguments)
    }

    mutating func takeArgumentsForSlowLog() -> SlowLogRequestBuffer.RequestHandle? { argumentsForSlowLog.take() }
}
