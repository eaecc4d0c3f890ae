package import DecreeClient
package import DecreeRESP
package import DecreeStatus

/// The cluster of which a backup is taken: real nodes, or simulated ones. A node is named by its client address.
package protocol BackupSource {
    /// Of a clock that never goes back.
    var milliseconds: Int64 { get }
    /// Since 1970.
    var wallMilliseconds: UInt64 { get }
    /// Grows with each new connection of `ask`. A node may have got other files in between.
    var connectionCount: Int { get }

    func status() throws -> ClusterStatus
    /// Sends `DECREE` with `words`. While the answer takes long, it calls `meanwhile` about once a second, which may ask too.
    func ask(_ node: String, _ words: [String], seconds: Int, meanwhile: () throws -> Void) throws -> Result<Reply, QueryError>
    /// Runs long work of the backup itself, and calls `meanwhile` likewise.
    func run(_ work: @escaping @Sendable () throws -> Void, meanwhile: () throws -> Void) throws
    /// Waits a moment before another attempt.
    func pause() throws
    /// A line for the operator.
    func report(_ line: String)
}
