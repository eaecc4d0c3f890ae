import DecreeEncryption
import DecreeGateway
import DecreeHTTP
import DecreeMeasurements
import DecreeSharding
import DecreeStatus
import DecreeStatusPage
import Foundation
import NIOCore

/// Answers the requests to a node's HTTP port. It is confined to that port's event loop, and asks the node's loops for their reports.
final class Monitor {
    private struct PeerError: Error, CustomStringConvertible {
        let description: String
    }

    /// Why `/ready` and `/in-service` fail.
    private struct Blockers: Sendable {
        let readinessBlockers: [String]
        let inServiceBlockers: [String]
    }

    /// The time limit for collecting a report. A node that exceeds it counts as unhealthy.
    private static let reportTimeout = TimeAmount.seconds(2)
    /// How long a report is cached, so that many HTTP clients cost the node no more than a single one.
    private static let reportCacheLifetime = TimeAmount.seconds(1)

    private let eventLoop: any EventLoop
    /// The current cluster. A change in the number of shards resets the latency history.
    var cluster: ClusterDescription { didSet { if cluster.shards.count != oldValue.shards.count { trafficHistory = TrafficHistory() } } }
    private let node: NodeDescription
    private let context: NodeContext
    private let runtime: NodeRuntimeHandle

    private var cachedReport: (future: EventLoopFuture<NodeReport>, askedAt: NIODeadline)?
    /// The latest report request to the node's event loop.
    private var lastReportRequest: EventLoopFuture<NodeReport>
    /// The last check of readiness. Requests share it while it runs, and for the rest of `reportCacheLifetime`.
    private var cachedReadinessCheck: (future: EventLoopFuture<Blockers>, sharedUntil: NIODeadline)?
    private var inServiceCheck = InServiceCheck()
    private var isStopped = false
    private var latestPageModel: (future: EventLoopFuture<StatusPageModel>, askedAt: NIODeadline)?
    private var trafficHistory = TrafficHistory()
    /// When each silent peer stopped answering, by node name.
    private var downSince: [String: String] = [:]

    init(cluster: ClusterDescription, node: NodeDescription, _ context: NodeContext, _ runtime: NodeRuntimeHandle, eventLoop: any EventLoop)
    {
        self.cluster = cluster
        self.node = node
        self.context = context
        self.runtime = runtime
        self.eventLoop = eventLoop
        lastReportRequest = eventLoop.makeFailedFuture(ChannelError.eof)
    }

    func start() {
        sampleTraffic()
        eventLoop.assumeIsolated().scheduleTask(in: .seconds(Int64(TrafficHistory.stepSeconds))) { [weak self] in self?.start() }
    }

    /// Stops requesting reports, and waits for the last reply, which needs this event loop.
    func stop() -> EventLoopFuture<Void> {
        isStopped = true
        return EventLoopFuture.andAllComplete(
            [lastReportRequest.map { _ in () }, cachedReadinessCheck?.future.map { _ in () }].compactMap(\.self), on: eventLoop)
    }

    func respond(to path: String) -> EventLoopFuture<HTTPAnswer> {
        switch path {
        case "/metrics": answer { $0.metricsResponse($1) }
        case "/health": answer { _, _ in .line("healthy") }
        case "/ready": healthCheckAnswer("ready") { $0.readinessBlockers }
        case "/in-service": healthCheckAnswer("in service") { $0.inServiceBlockers }
        case "/node.json": answer { monitor, report in .json(monitor.nodeDocument(report)) }
        case "/cluster.json": pageModel().map { .json($0) }
        default:
            eventLoop.makeSucceededFuture(
                PageFile.named(path).map(HTTPAnswer.init)
                    ?? .line("there is nothing here: see /, /metrics, /health, /ready and /in-service", status: 404))
        }
    }

    // MARK: - This node

    private func answer(_ make: @escaping (Monitor, NodeReport) -> HTTPAnswer) -> EventLoopFuture<HTTPAnswer> {
        replacingFailureWith503(report().assumeIsolated().map { make(self, $0) }.nonisolated())
    }

    private func replacingFailureWith503(_ answer: EventLoopFuture<HTTPAnswer>) -> EventLoopFuture<HTTPAnswer> {
        answer.flatMapErrorThrowing { _ in
            .line("the node has not answered for \(Self.reportTimeout.nanoseconds / 1_000_000_000) s", status: 503)
        }
    }

    private func report() -> EventLoopFuture<NodeReport> {
        guard !isStopped else { return eventLoop.makeFailedFuture(ChannelError.eof) }
        let now = eventLoop.now
        if let cachedReport, now - cachedReport.askedAt < Self.reportCacheLifetime { return cachedReport.future }
        let promise = eventLoop.makePromise(of: NodeReport.self)
        let deadline = eventLoop.scheduleTask(in: Self.reportTimeout) { promise.fail(ChannelError.connectTimeout(Self.reportTimeout)) }
        lastReportRequest = runtime.report().hop(to: eventLoop)
        lastReportRequest.whenComplete { result in
            deadline.cancel()
            promise.completeWith(result)
        }
        cachedReport = (promise.futureResult, now)
        return promise.futureResult
    }

    private func sampleTraffic() {
        context.disk.startScan()
        let future = report()
        // A report from the cache is up to a second old.
        let time = cachedReport?.askedAt ?? eventLoop.now
        future.assumeIsolated().whenSuccess { [self] report in
            trafficHistory.add(report.gateway.latencyMetrics, at: time)
            for peer in report.status.peers {
                downSince[peer.node] = peer.path == "down" ? downSince[peer.node] ?? Self.currentTimeText() : nil
            }
        }
    }

    private static func currentTimeText() -> String { LogLine.timestamp().prefix(19).replacing("T", with: " ") + " UTC" }

    private func metricsResponse(_ report: NodeReport) -> HTTPAnswer {
        let text = NodeMetrics.text(
            report, disk: context.disk.sizes, commitDurations: context.storage.commitTimes, settings: cluster.settings,
            process: ProcessUsage.read())
        return HTTPAnswer(contentType: MetricsText.contentType, body: Array(text.utf8))
    }

    private func healthCheckAnswer(_ success: String, unless select: @escaping @Sendable (Blockers) -> [String]) -> EventLoopFuture<
        HTTPAnswer
    > {
        let lines = report().assumeIsolated().flatMap { [self] in checkReadinessCached($0) }.nonisolated().map(select)
        return replacingFailureWith503(lines.map { $0.isEmpty ? .line(success) : .line($0.joined(separator: "; "), status: 503) })
    }

    private func checkReadinessCached(_ report: NodeReport) -> EventLoopFuture<Blockers> {
        guard !isStopped else { return eventLoop.makeFailedFuture(ChannelError.eof) }
        if let cachedReadinessCheck, eventLoop.now < cachedReadinessCheck.sharedUntil { return cachedReadinessCheck.future }
        // Test reads would make all replicas equally urgent, and so delay those that clients wait for.
        if let start = report.status.start, start.unopenedCount > 0 {
            return eventLoop.makeSucceededFuture(Blockers(readinessBlockers: [start.text], inServiceBlockers: [start.text]))
        }
        let suspectShardReasons = Readiness.suspectShardReasons(report.status, settings: cluster.settings)
        let future: EventLoopFuture<Blockers> = runtime.checkReadiness(suspectShardReasons: suspectShardReasons).hop(to: eventLoop)
            .assumeIsolated()
            .map { [self] in blockers(report.status, $0) }.nonisolated()
        let end = (cachedReport?.askedAt ?? eventLoop.now) + Self.reportCacheLifetime
        cachedReadinessCheck = (future, .distantFuture)
        future.assumeIsolated().whenComplete { [self] _ in cachedReadinessCheck?.sharedUntil = end }
        return future
    }

    private func blockers(_ status: StatusDocument, _ failures: Readiness.Failures?) -> Blockers {
        guard let failures else { return Blockers(readinessBlockers: ["the node stops"], inServiceBlockers: ["the node stops"]) }
        return Blockers(readinessBlockers: failures.messages, inServiceBlockers: inServiceCheck.blockers(status, failures))
    }

    private func nodeDocument(_ report: NodeReport) -> NodeDocument {
        NodeDocument(status: redacted(report.status), traffic: trafficHistory.report(shardNames: report.status.shards.map(\.name)))
    }

    /// Removes key names from the status. The shards' key ranges stay if the HTTP port requires a login, or if they are public anyway.
    private func redacted(_ status: StatusDocument) -> StatusDocument {
        let isPublic = context.sharedInfo.users.allowsStatusCommand(to: nil) && !cluster.needsClientCertificates
        return status.withoutKeyNames(keepingRanges: cluster.settings.monitoring == .users || isPublic)
    }

    // MARK: - All nodes

    private func pageModel() -> EventLoopFuture<StatusPageModel> {
        let now = eventLoop.now
        if let latestPageModel, now - latestPageModel.askedAt < Self.reportCacheLifetime { return latestPageModel.future }
        let documents = cluster.nodes.map { $0.id == node.id ? ownNodeDocument() : nodeDocument(of: $0) }
        let pageModel = EventLoopFuture.whenAllComplete(documents, on: eventLoop).assumeIsolated().map { [self] in makePageModel($0) }
            .nonisolated()
        latestPageModel = (pageModel, now)
        return pageModel
    }

    private func ownNodeDocument() -> EventLoopFuture<NodeDocument> {
        report().assumeIsolated().map { [self] in nodeDocument($0) }.nonisolated()
    }

    private func nodeDocument(of other: NodeDescription) -> EventLoopFuture<NodeDocument> {
        guard let address = other.http else {
            return eventLoop.makeFailedFuture(PeerError(description: "the cluster file gives it no http port"))
        }
        var makeTLSHandler: (@Sendable () throws -> any ChannelHandler)?
        if cluster.settings.monitoring != .open, let encryption = context.encryption {
            makeTLSHandler = { try encryption.handler(dialling: other.name) { _ in } }
        }
        return HTTPFetch.get("/node.json", from: address, within: Self.reportTimeout, on: eventLoop, makeTLSHandler: makeTLSHandler)
            .flatMapThrowing {
                bytes in
                guard let nodeDocument = try? JSONDecoder().decode(NodeDocument.self, from: Data(bytes)),
                    nodeDocument.status.node == other.name
                else {
                    throw PeerError(description: "\(address) does not answer as this node does")
                }
                return nodeDocument
            }
    }

    private func makePageModel(_ documents: [Result<NodeDocument, any Error>]) -> StatusPageModel {
        var traffic: [String: NodeTraffic] = [:]
        let answers = zip(cluster.nodes, documents).map { node, result in
            traffic[node.name] = try? result.get().traffic
            // Redact peers' reports here too: a peer may have other users, or run release 0.7.0.
            let status = result.map { redacted($0.status) }
            return ClusterStatus.Answer(name: node.name, datacenter: node.datacenter, client: "\(node.client)", status)
        }
        return StatusPageModel(
            ClusterStatus(cluster: cluster.name, nodes: answers), seenFrom: node.name, downSince: downSince, traffic: traffic)
    }
}

extension HTTPAnswer {
    /// Serves a file of the status page, with a content security policy that allows resources only from this node.
    fileprivate init(_ file: PageFile) {
        let policy =
            "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
        self.init(
            contentType: file.contentType, body: file.bytes,
            fields: [.init("Content-Security-Policy", policy), .init("Referrer-Policy", "no-referrer")])
    }
}
