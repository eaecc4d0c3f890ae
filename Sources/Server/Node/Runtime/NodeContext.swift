import DecreeEncryption
import DecreeReplica
import DecreeScripting
import DecreeSharding
import Logging

/// The state that exists before a node's event loops start, and that they all share.
struct NodeContext: Sendable {
    /// The groups as of the node's start.
    let groups: NodeGroups
    let node: NodeDescription
    let storage: NodeStorage
    let start: StartReport
    /// The queues of storage completions, one for each loop.
    let mailboxes: [StorageMailbox]
    let disk: DiskUsage
    let scripts: ScriptEngine
    let leases = SharedLeases(process: .random(in: .min ... .max))
    let roles = PublishedRoles()
    let encryption: Encryption?
    let sharedInfo: SharedNodeInfo
    let clusterFileText: String
    let mapIdentity: MapIdentity
    let requests: MapFollowerQueue
    let manager: ServiceManager?
    let log: Logger
}
