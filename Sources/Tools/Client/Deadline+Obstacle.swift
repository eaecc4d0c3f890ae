package import DecreeClusterFile
package import DecreeProcesses

extension Deadline {
    /// Returns once there is no obstacle. At the deadline, the last one is the reason why the command fails.
    package func require(pollMilliseconds: UInt32 = 100, no obstacle: () throws(ExitFailure) -> String?) throws(ExitFailure) {
        var last: String?
        _ = try wait(pollMilliseconds: pollMilliseconds) { () throws(ExitFailure) in
            last = try obstacle()
            return last == nil
        }
        if let last { throw .unavailable(last) }
    }
}
