package import DecreeClusterFile
package import DecreeProcesses

extension Deadline {
    /// Polls until `blocker` returns nil. At the deadline, throws its last result as the reason. With `isEager`, the first pauses are
    /// shorter.
    package func require(pollMilliseconds: UInt32 = 100, isEager: Bool = false, no blocker: () throws(ExitFailure) -> String?)
        throws(ExitFailure)
    {
        var milliseconds = isEager ? 10 : pollMilliseconds
        while let last = try blocker() {
            guard pause(milliseconds: milliseconds) else { throw .unavailable(last) }
            milliseconds = min(milliseconds + 5, pollMilliseconds)
        }
    }
}
