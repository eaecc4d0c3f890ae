import DecreeProcesses

/// Repeatedly reads all keys from a damaged server's own copy, and records which of them it answers wrongly or refuses.
final class DamageWatch {
    enum State {
        /// The server has caught up, and answered every key correctly.
        case intact
        case returnsWrongValues
        case refusesReads
        case exited
    }

    private let node: Int
    private let cluster: Cluster
    private let load: LoadSettings
    private let keys: CheckedKeys
    private let values: CheckedValues
    private let damagedKey: Int
    private(set) var wrongKeys: Set<Int> = []
    private(set) var refusedKeys: Set<Int> = []

    init(node: Int, of cluster: Cluster, load: LoadSettings, keys: CheckedKeys, damagedKey: Int) {
        self.node = node
        self.cluster = cluster
        self.load = load
        self.keys = keys
        self.damagedKey = damagedKey
        values = CheckedValues(size: load.valueSize)
    }

    /// Polls the server, and returns its state once it is intact or has exited, or else after `seconds`.
    func pollState(seconds: Double) -> State {
        var state = State.refusesReads
        _ = Deadline(seconds).wait(pollMilliseconds: 5) {
            state = cluster.driver.isCaughtUp(node) ? readAll() : readDamagedKey()
            if cluster.processes[node]?.poll() != nil { state = .exited }
            return state == .intact || state == .exited
        }
        return state
    }

    /// Reads the damaged key. Only a value that nobody wrote is wrong, since a starting server may refuse or return an older value.
    private func readDamagedKey() -> State {
        if verdicts(of: [damagedKey])?[0]?.wrong == 1 { wrongKeys.insert(damagedKey) }
        return .refusesReads
    }

    private func readAll() -> State {
        var state = State.intact
        for batch in keys.batches(valueSize: load.valueSize) {
            guard let verdicts = verdicts(of: batch) else {
                // Stop here, since each further batch might wait for the whole timeout.
                refusedKeys.formUnion(batch)
                return .refusesReads
            }
            for (key, verdict) in zip(batch, verdicts) where verdict != CheckedKeys.Verdict() {
                if verdict == nil { refusedKeys.insert(key) } else { wrongKeys.insert(key) }
                if state != .refusesReads { state = verdict == nil ? .refusesReads : .returnsWrongValues }
            }
        }
        // Count the server as intact only once it has caught up, since it may forward reads to its peers while it repairs its copy.
        return cluster.driver.isCaughtUp(node) ? state : .refusesReads
    }

    /// Reads the keys, and returns a verdict for each, or nil for one that got an error. The result is nil if the whole request fails.
    private func verdicts(of batch: [Int]) -> [CheckedKeys.Verdict?]? {
        let server = try? Server(cluster.driver.endpoints[node], load.wireProtocol, timeout: load.timeout)
        guard let answers = try? server?.values(of: batch.map(load.keys.text), isLocal: cluster.nodes.count > 1) else { return nil }
        return zip(batch, answers).map { key, answer in try? keys.verdict(key, holds: answer.get(), among: values) }
    }
}
