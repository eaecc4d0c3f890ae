package import DecreeClient
package import DecreeRESP
package import DecreeStatus

/// The cluster that a backup is taken from: real nodes, or simulated ones. A node is identified by its client address.
package protocol BackupSource {
    /// The current time of a monotonic clock.
    var milliseconds: Int64 { get }
    /// The wall clock's time, since 1970.
    var wallMilliseconds: UInt64 { get }
    /// How many connections `ask` has opened. Between two connections, a node may have restarted from different files.
    var connectionCount: Int { get }

    func status() throws -> ClusterStatus
    /// Sends the requests, and passes each reply to `take`. Returns the first failure, which ends the pipeline. `seconds` is the timeout
    /// for each reply. During a long wait, `meanwhile` is called about once a second. Both closures may call `ask` too.
    func ask(_ node: String, _ requests: RequestPipeline, seconds: Int, meanwhile: () throws -> Void, take: (Reply) throws -> Void) throws
        -> QueryError?
    /// Starts long-running work on the backup's files in the background.
    func start(_ work: @escaping @Sendable () throws -> Void) -> BackgroundBackupTask
    /// Waits a moment before another attempt.
    func pause() throws
    func report(_ line: String)
}

extension BackupSource {
    /// Sends `DECREE` with `words`.
    func ask(_ node: String, _ words: [String], seconds: Int, meanwhile: () throws -> Void) throws -> Result<Reply, QueryError> {
        var answer: Result<Reply, QueryError> = .failure(QueryError("no answer"))
        let request = RequestPipeline(count: 1, inFlightMax: 1) { _ in words }
        let failure = try ask(node, request, seconds: seconds, meanwhile: meanwhile) { answer = .success($0) }
        return failure.map { .failure($0) } ?? answer
    }
}
