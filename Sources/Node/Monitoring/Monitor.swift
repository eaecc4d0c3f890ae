import Foundation
import Gateway
import HTTP
import Measurements
import NIOCore
import Sharding
import StatusPage

/// Answers the requests to a node's HTTP port. Confined to that port's event loop: what it needs of the node it asks from the node's own.
final class Monitor {
    /// Asks the node's event loop for a report.
    typealias Collect = @Sendable () -> EventLoopFuture<NodeReport>

    private struct PeerError: Error, CustomStringConvertible {
        let description: String
    }

    /// A node that takes longer than this is not healthy.
    private static let reportTime = TimeAmount.seconds(2)
    /// Whatever comes within this time gets the same report, so that many readers take no more of the node's time than one.
    private static let reportAge = TimeAmount.seconds(1)

    private let eventLoop: any EventLoop
    /// The times of commands begin anew with new shards.
    var cluster: ClusterDescription { didSet { if cluster.shards.count != oldValue.shards.count { history = TrafficHistory() } } }
    private let node: NodeDescription
    private let disk: DiskUsage
    private let commitTimes: @Sendable () -> [String: DurationHistogram]
    private let collect: Collect

    private var latest: (future: EventLoopFuture<NodeReport>, askedAt: NIODeadline)?
    /// What the node's event loop has been asked for last.
    private var collected: EventLoopFuture<NodeReport>
    private var isStopped = false
    private var latestPicture: (future: EventLoopFuture<ClusterPicture>, askedAt: NIODeadline)?
    private var history = TrafficHistory()
    /// Since when a peer has not answered this node, by its name.
    private var silence: [String: String] = [:]

    init(
        cluster: ClusterDescription, node: NodeDescription, disk: DiskUsage,
        commitTimes: @escaping @Sendable () -> [String: DurationHistogram],
        eventLoop: any EventLoop, collect: @escaping Collect
    ) {
        self.cluster = cluster
        self.node = node
        self.disk = disk
        self.commitTimes = commitTimes
        self.eventLoop = eventLoop
        self.collect = collect
        collected = eventLoop.makeFailedFuture(ChannelError.eof)
    }

    /// Takes samples from now on.
    func start() {
        sample()
        eventLoop.assumeIsolated().scheduleTask(in: .seconds(Int64(TrafficHistory.stepSeconds))) { [weak self] in self?.start() }
    }

    /// Asks the node for nothing more, and waits for its last answer, which needs this event loop.
    func stop() -> EventLoopFuture<Void> {
        isStopped = true
        return EventLoopFuture.andAllComplete([collected], on: eventLoop)
    }

    func respond(to path: String) -> EventLoopFuture<HTTPAnswer> {
        switch path {
        case "/metrics": answer { $0.metrics($1) }
        case "/health": answer { _, _ in .line("healthy") }
        case "/ready": answer { $0.readiness($1) }
        case "/node.json": answer { monitor, report in .json(monitor.document(report)) }
        case "/cluster.json": picture().map { .json($0) }
        default:
            eventLoop.makeSucceededFuture(
                PageFile.named(path).map(HTTPAnswer.init)
                    ?? .line("there is nothing here: see /, /metrics, /health and /ready", status: 404))
        }
    }

    // MARK: - This node

    private func answer(_ make: @escaping (Monitor, NodeReport) -> HTTPAnswer) -> EventLoopFuture<HTTPAnswer> {
        report().assumeIsolated().map { make(self, $0) }.nonisolated().flatMapErrorThrowing { _ in
            .line("the node has not answered for \(Self.reportTime.nanoseconds / 1_000_000_000) s", status: 503)
        }
    }

    private func report() -> EventLoopFuture<NodeReport> {
        guard !isStopped else { return eventLoop.makeFailedFuture(ChannelError.eof) }
        let now = eventLoop.now
        if let latest, now - latest.askedAt < Self.reportAge { return latest.future }
        let promise = eventLoop.makePromise(of: NodeReport.self)
        let deadline = eventLoop.scheduleTask(in: Self.reportTime) { promise.fail(ChannelError.connectTimeout(Self.reportTime)) }
        collected = collect().hop(to: eventLoop)
        collected.whenComplete { result in
            deadline.cancel()
            promise.completeWith(result)
        }
        latest = (promise.futureResult, now)
        return promise.futureResult
    }

    private func sample() {
        disk.refresh()
        report().assumeIsolated().whenSuccess { [self] report in
            history.add(report.gateway.times)
            for peer in report.status.peers {
                silence[peer.node] = peer.path == "down" ? silence[peer.node] ?? Self.timeText() : nil
            }
        }
    }

    private static func timeText() -> String { LogLine.time().prefix(19).replacing("T", with: " ") + " UTC" }

    private func metrics(_ report: NodeReport) -> HTTPAnswer {
        let text = NodeMetrics.text(
            report, disk: disk.sizes, commits: commitTimes(), settings: cluster.settings, process: ProcessUsage.read())
        return HTTPAnswer(contentType: MetricsText.contentType, body: Array(text.utf8))
    }

    private func readiness(_ report: NodeReport) -> HTTPAnswer {
        let missing = Readiness.missing(report.status, settings: cluster.settings)
        return missing.isEmpty ? .line("ready") : .line(missing.joined(separator: "; "), status: 503)
    }

    private func document(_ report: NodeReport) -> NodeDocument {
        NodeDocument(status: report.status, traffic: history.report(shardNames: report.status.shards.map(\.name)))
    }

    // MARK: - All nodes

    private func picture() -> EventLoopFuture<ClusterPicture> {
        let now = eventLoop.now
        if let latestPicture, now - latestPicture.askedAt < Self.reportAge { return latestPicture.future }
        let documents = cluster.nodes.map { $0.id == node.id ? ownDocument() : document(of: $0) }
        let picture = EventLoopFuture.whenAllComplete(documents, on: eventLoop).assumeIsolated().map { [self] in drawn($0) }.nonisolated()
        latestPicture = (picture, now)
        return picture
    }

    private func ownDocument() -> EventLoopFuture<NodeDocument> { report().assumeIsolated().map { [self] in document($0) }.nonisolated() }

    private func document(of other: NodeDescription) -> EventLoopFuture<NodeDocument> {
        guard let address = other.http else {
            return eventLoop.makeFailedFuture(PeerError(description: "the cluster file gives it no http port"))
        }
        return HTTPFetch.get("/node.json", from: address, within: Self.reportTime, on: eventLoop).flatMapThrowing { bytes in
            guard let document = try? JSONDecoder().decode(NodeDocument.self, from: Data(bytes)), document.status.node == other.name else {
                throw PeerError(description: "\(address) does not answer as this node does")
            }
            return document
        }
    }

    private func drawn(_ documents: [Result<NodeDocument, any Error>]) -> ClusterPicture {
        var traffic: [String: NodeTraffic] = [:]
        let answers = zip(cluster.nodes, documents).map { node, result in
            traffic[node.name] = try? result.get().traffic
            return ClusterStatus.Answer(name: node.name, datacenter: node.datacenter, client: "\(node.client)", result.map(\.status))
        }
        return ClusterPicture(ClusterStatus(cluster: cluster.name, nodes: answers), seenFrom: node.name, silence: silence, traffic: traffic)
    }
}

extension HTTPAnswer {
    /// The page takes everything from its own node.
    fileprivate init(_ file: PageFile) {
        let policy =
            "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
        self.init(
            contentType: file.contentType, body: file.bytes,
            fields: [.init("Content-Security-Policy", policy), .init("Referrer-Policy", "no-referrer")])
    }
}
