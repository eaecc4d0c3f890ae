import KeyValue
package import Paxos
import Synchronization

extension Gateway {
    /// Of this node's clients, or of any client where this node leads.
    var hasRunningScripts: Bool { shared.scriptsUnderway.load(ordering: .relaxed) > 0 || scriptEngine?.isBusy ?? false }

    func remember(_ source: [UInt8]) {
        if keep(source) { broadcast(.script(source)) }
    }

    /// False if the script is known already.
    func keep(_ source: [UInt8]) -> Bool {
        let hash = SHA1.hexadecimal(source)
        return shared.scripts.withLock { $0.insert(source, hash: hash) }
    }

    func script(of hash: [UInt8]) -> [UInt8]? { shared.scripts.withLock { $0.source(of: hash) } }

    /// A script runs where its shard is led, which may be any node.
    func killScripts() {
        scriptEngine?.kill()
        broadcast(.scriptsKilled)
    }

    /// Tells nodes that have just come what scripts there are.
    package func streamsChanged(with nodes: [NodeID]) {
        if !connectedNodes.isSuperset(of: nodes) { for source in shared.scripts.withLock({ $0.all }) { broadcast(.script(source)) } }
        connectedNodes = Set(nodes)
    }
}
