import Gateway
import Replica

/// What a node's parts report at one moment. It is gathered on the node's event loops, and made into text elsewhere.
struct NodeReport: Sendable {
    let status: StatusDocument
    /// In the order of `status.shards`.
    let loads: [ShardLoad]
    let gateway: GatewayReport
}
