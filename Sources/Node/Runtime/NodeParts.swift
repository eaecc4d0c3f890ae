import Encryption
import Gateway
import Logging
import Replica
import Sharding

/// What a node has before its event loops begin. All of them use it.
struct NodeParts: Sendable {
    let cluster: ClusterDescription
    let node: NodeDescription
    let placement: LoopPlacement
    let storage: NodeStorage
    /// One for each loop.
    let mailboxes: [StorageMailbox]
    let disk: DiskUsage
    let scripts: ScriptEngine
    let leases = SharedLeases(process: .random(in: .min ... .max))
    let encryption: Encryption?
    let file: OwnClusterFile
    let manager: ServiceManager?
    let log: Logger
}
