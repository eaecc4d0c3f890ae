import Foundation
import Testing

/// Runs a blocking test with a cluster on a separate thread, because blocking clients must not use the few threads that tests share. The
/// test itself starts the nodes. All processes are ended in any case.
func withCluster(
    _ cluster: @autoclosure () throws -> Cluster = try Cluster(), _ body: @escaping @Sendable (Cluster) throws -> Void
) async throws {
    let cluster = try cluster()
    let failure: (any Error)? = await withCheckedContinuation { continuation in
        _ = Worker("test") {
            do {
                try body(cluster)
                continuation.resume(returning: nil)
            } catch {
                cluster.fail((["\(error)"] + cluster.crashLines()).joined(separator: "\n"))
                continuation.resume(returning: error)
            }
        }
    }
    for finding in cluster.close() {
        Issue.record("\(finding.text)\n  logs and data: \(cluster.directory)", sourceLocation: finding.location)
    }
    if let failure { throw failure }
}
