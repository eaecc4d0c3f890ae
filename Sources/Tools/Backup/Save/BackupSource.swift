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
    /// Passes each answer to `take`, and returns the first failure, which ends the pipeline. Each answer has `seconds` to come. While one
    /// takes long, it calls `meanwhile` about once a second. Both closures may ask too.
    func ask(_ node: String, _ requests: RequestPipeline, seconds: Int, meanwhile: () throws -> Void, take: (Reply) throws -> Void) throws
        -> QueryError?
    /// Begins long work of the backup itself.
    func start(_ work: @escaping @Sendable () throws -> Void) -> BackupWork
    /// Waits a moment before another attempt.
    func pause() throws
    /// A line for the operator.
    func report(_ line: String)
}

extension BackupSource {
    /// Sends `DECREE` with `words`.
    func ask(_ node: String, _ words: [String], seconds: Int, meanwhile: () throws -> Void) throws -> Result<Reply, QueryError> {
        var answer: Result<Reply, QueryError> = .failure(QueryError("no answer"))
        let request = RequestPipeline(count: 1, inFlightMax: 1) { _ in words }
        let failure: QueryError? = try ask(node, request, seconds: seconds, meanwhile: meanwhile) { answer = .success($0) }
        return failure.map { .failure($0) } ?? answer
    }
}
