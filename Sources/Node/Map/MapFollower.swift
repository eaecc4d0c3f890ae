import ClusterFile
import Logging
import Replica
import Sharding

/// Keeps a running node in line with the map, and answers operators' requests about it. It does one thing at a time, in `run`.
actor MapFollower {
    private(set) var configuration: NodeConfiguration
    let table: MapTable
    /// Stops the node and starts it again. Nil in a program that can't do that.
    let startAgain: (@Sendable () -> Void)?
    private let parts: NodeParts
    private let runtime: NodeRuntimeHandle
    private var port: MonitoringPort?
    /// Why the newest map could not be taken up.
    private var failure: String?
    private var shown: StatusDocument.Map?
    private var isRestarting = false

    init(_ configuration: NodeConfiguration, _ parts: NodeParts, _ runtime: NodeRuntimeHandle, startAgain: (@Sendable () -> Void)?) {
        self.configuration = configuration
        self.parts = parts
        self.runtime = runtime
        self.startAgain = startAgain
        table = MapTable(runtime)
        port = Self.openPort(configuration, parts, runtime)
    }

    /// Its settings hold until the node starts again.
    var started: ClusterDescription { parts.groups.cluster }
    var epoch: Int { configuration.copy?.map.epoch ?? 0 }

    /// Returns once the requests have been finished. The event loops have to run until then.
    func run() async {
        forgetAppliedEdits()
        await show()
        for await event in parts.requests.events {
            let isOver = parts.requests.isFinished || isRestarting
            switch event {
            case .found(let map):
                if !isOver { await found(map) }
                await show()
            case .request(let request, let answer):
                let reply = isOver ? NodeRequests.busy : await reply(to: request)
                await show()
                answer(reply)
            }
        }
        await port?.stop()
    }

    /// Does nothing with a map that is no newer than the copy.
    func follow(_ map: ClusterMap) async throws(ExitFailure) {
        if map.epoch > max(epoch, ClusterMap.firstEpoch) {
            let next = try configuration.changed(to: map.rows)
            try await takeUp(next, map: map)
            parts.log.notice("runs with epoch \(map.epoch) of the map")
        } else if map.epoch > epoch {
            try keep(MapCopy(map: map, file: configuration.file.rows))
        } else if var copy = configuration.copy, map.epoch == epoch, map.change == nil {
            copy.map.change = nil
            try keep(copy)
        }
        if map.epoch == epoch { failure = nil }
    }

    /// With `map`, what the file says so far is no edit any more. `edit` takes the place of the file, and holds whatever the map says.
    func takeUp(_ changed: NodeConfiguration, map: ClusterMap? = nil, edit: ParsedFile? = nil) async throws(ExitFailure) {
        var next = changed
        let former = configuration.node
        do throws(ExitFailure) {
            // Nothing is stored that the node could not start with. And no new replica is made before a start would know its shard.
            try await runtime.movePorts(from: former, to: next.node)
            if let map { try keep(MapCopy(map: map, file: next.file.rows)) }
            if let edit {
                if edit.text != next.file.text { try edit.store(at: next.path) }
                next.file = edit
                if let map = configuration.copy?.map { try keep(MapCopy(map: map, file: map.rows)) }
            }
        } catch {
            try await runtime.movePorts(from: next.node, to: former)
            throw error
        }
        next.copy = configuration.copy
        configuration = next
        let cluster = next.cluster.withSettings(of: started)
        await runtime.use(cluster, fileText: next.text)
        if former.http.map(former.listening) != next.node.http.map(next.node.listening) {
            await port?.stop()
            port = Self.openPort(next, parts, runtime)
        }
        port?.use(cluster)
    }

    func restartIfNeeded() {
        guard let startAgain, started.needsRestart(for: configuration.cluster) else { return }
        isRestarting = true
        startAgain()
    }

    private var hasNewSettings: Bool { started.needsRestart(for: configuration.cluster.withAccess(of: started)) }

    private func found(_ map: ClusterMap) async {
        do throws(ExitFailure) {
            try await follow(map)
            // During a change, `decree apply` restarts the nodes one after the other. This one has missed its turn.
            guard hasNewSettings, startAgain != nil, configuration.copy?.map.change == nil else { return }
            let next = try NodeConfiguration(path: configuration.path, nodeName: parts.node.name, directory: configuration.directory)
            _ = try AccessFiles.read(next.path, next.cluster, next.node)
            restartIfNeeded()
        } catch {
            let text = "it can't take up epoch \(map.epoch) of the map: \(error)"
            if text != failure { parts.log.error("\(text)") }
            failure = text
        }
    }

    /// An edit that agrees with the map is none any more. Otherwise nobody would notice if it were taken back.
    private func forgetAppliedEdits() {
        guard var copy = configuration.copy, copy.map.epoch > ClusterMap.firstEpoch else { return }
        parts.log.notice("runs with epoch \(epoch) of the map\(edits.map { "; \($0)" } ?? "")")
        copy.file = copy.file.taking(commonOf: configuration.file.rows, copy.map.rows)
        do throws(ExitFailure) { try keep(copy) } catch { parts.log.warning("\(error)") }
    }

    private var edits: String? {
        guard let map = configuration.copy?.map, map.epoch > ClusterMap.firstEpoch else { return nil }
        let keys = configuration.rows.keys(changedSince: map.rows).prefix(8).joined(separator: ", ")
        return keys.isEmpty ? nil : "its cluster file has been edited (\(keys)), which holds until the next decree apply"
    }

    private func keep(_ copy: MapCopy) throws(ExitFailure) {
        if copy != configuration.copy { try copy.write(configuration.directory) }
        configuration.copy = copy
    }

    private func show() async {
        let difference = failure ?? (hasNewSettings ? "it has to start again for its new settings" : edits)
        let map = StatusDocument.Map(epoch: epoch, change: configuration.copy?.map.change, difference: difference)
        if map != shown { await runtime.show(map) }
        shown = map
    }

    private static func openPort(_ own: NodeConfiguration, _ parts: NodeParts, _ runtime: NodeRuntimeHandle) -> MonitoringPort? {
        MonitoringPort(cluster: own.cluster, node: own.node, disk: parts.disk, storage: parts.storage, runtime: runtime, log: parts.log)
    }
}
