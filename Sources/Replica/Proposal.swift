import KeyValue
import Paxos

/// A command that a leader has taken, and not proposed yet.
struct Proposal {
    let origin: NodeID
    let session: SessionID
    let sequence: UInt64
    let command: [UInt8]
}
