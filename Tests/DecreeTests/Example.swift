import Decree
import Logging
import ServiceLifecycle
import UnixSignals

/// The example of docs/embedding.md, compiled here. `EmbeddingTests` compares the two. Code in a `main.swift` runs on the main actor.
@MainActor
func example() async throws {
    let logger = Logger(label: "visits")
    let node = try await DecreeNode(clusterFile: "cluster.yaml", name: "dc1", directory: "data", logger: logger)
    let store = node.store

    try await store.set("session:7", to: "alice", expiresIn: .seconds(3600))
    let user = try await store.getString("session:7")

    let visits = try await store.transaction { transaction in
        let visits = try await transaction.getString("visits").flatMap { Int($0) } ?? 0
        transaction.set("visits", to: "\(visits + 1)")
        return visits + 1
    }
    logger.info("\(user ?? "nobody") is visitor \(visits)")

    try await store.send("ZINCRBY", "pages", "1", "/home")
    let score = try await store.send("ZSCORE", "pages", "/home").string
    logger.info("/home has the score \(score ?? "0")")

    // Serves until SIGTERM, then stops the node in order.
    try await ServiceGroup(services: [node], gracefulShutdownSignals: [.sigterm, .sigint], logger: logger).run()
}
