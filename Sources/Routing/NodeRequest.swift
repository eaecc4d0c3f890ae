/// A request of an operator that the node answers away from its event loops.
package enum NodeRequest: Hashable, Sendable {
    /// Answered by `done` before the node starts again, if it has to.
    case takeClusterFile(text: String)
    /// The words behind `DECREE MAP`.
    case map([String])
    /// Answered by `bytes`: the key that halves this node's replica of the shard.
    case middle(shard: String)
}
