import KeyValue
import NIOCore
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
        if !connectedNodes.isSuperset(of: nodes) { shareScripts() }
        connectedNodes = Set(nodes)
    }

    /// Also to be called for each new connection to a node. After a quick restart its streams have never counted as lost.
    package func shareScripts() {
        let isSharing = !unsharedScripts.isEmpty
        unsharedScripts = shared.scripts.withLock { $0.hashes }[...]
        if !isSharing { shareSomeScripts() }
    }

    /// All at once would fill the queues to other nodes, which then drop the rest.
    private func shareSomeScripts() {
        var room = 1 << 20
        while room > 0, let hash = unsharedScripts.popFirst() {
            guard let source = script(of: hash) else { continue }
            broadcast(.script(source))
            room -= source.count + hash.count
        }
        guard !unsharedScripts.isEmpty else { return }
        eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(50)) { [self] in shareSomeScripts() }
    }
}
