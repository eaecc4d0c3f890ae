import Gateway
import KeyValue
import Loops
import NIOCore
import NIOPosix
import Replica
import Sharding

/// Starts and stops a node's runtime from outside its event loops.
struct NodeRuntimeHandle: Sendable {
    /// The time limit for a whole graceful stop.
    private static let stopTime = TimeAmount.seconds(5)

    private let group: MultiThreadedEventLoopGroup
    private let loops: LoopSet
    private let runtimes: [NIOLoopBound<NodeRuntime>]
    private let parts: NodeParts

    private var first: NIOLoopBound<NodeRuntime> { runtimes[LoopPlacement.first] }

    /// Throws if a port can't be opened.
    static func start(_ parts: NodeParts, clientsMax: Int, users: Users) async throws -> NodeRuntimeHandle {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: parts.placement.count)
        let loops = LoopSet(Array(group.makeIterator()))
        var limits = GatewayLimits()
        limits.clientsMax = clientsMax
        let gateway = SharedGateway(loops: loops, settings: parts.cluster.settings, limits: limits)
        let shards = PerLoop<NodeShards>(loops)
        let made = loops.eventLoops.enumerated().map { index, eventLoop in
            eventLoop.submit {
                let runtime = NodeRuntime(parts, loop: Loop(index, of: loops), group: group, shards: shards, gateway: gateway)
                return NIOLoopBound(runtime, eventLoop: eventLoop)
            }
        }
        let runtimes = try await EventLoopFuture.whenAllSucceed(made, on: loops.eventLoops[LoopPlacement.first]).get()
        let handle = NodeRuntimeHandle(group: group, loops: loops, runtimes: runtimes, parts: parts)
        await handle.use(users)
        do {
            // The ports open last.
            for runtime in runtimes.reversed() { try await runtime.eventLoop.flatSubmit { runtime.value.start() }.get() }
        } catch {
            // The process may try again, and some ports may be open already.
            await handle.end()
            throw error
        }
        return handle
    }

    /// The event loops must not have ended.
    func execute(_ command: Command) -> EventLoopFuture<ServiceReply> {
        let runtime = runtime(for: command)
        let answer = runtime.eventLoop.makePromise(of: ServiceReply.self)
        runtime.eventLoop.execute {
            runtime.value.loop.takePosted()
            runtime.value.localCommands.execute(command, answer: answer)
        }
        return answer.futureResult
    }

    /// Any loop would do. The one that owns the first key need not pass the command on.
    private func runtime(for command: Command) -> NIOLoopBound<NodeRuntime> {
        guard runtimes.count > 1, let key = command.keys.all.first, let ordinal = parts.cluster.ordinal(owning: key) else { return first }
        return runtimes[parts.placement.owners[ordinal]]
    }

    /// Lets these users in from now on.
    func use(_ users: Users) async { try? await first.eventLoop.submit { first.value.gateway.use(users) }.get() }

    /// May be called on any thread.
    func report() -> EventLoopFuture<NodeReport> {
        let report = first.eventLoop.makePromise(of: NodeReport.self)
        first.eventLoop.execute { first.value.describer.report(of: first.value.gateway) { report.succeed($0) } }
        return report.futureResult
    }

    /// False if the stop took too long. Some client or shard was then left as after a crash.
    func stop() async -> Bool {
        let eventLoop = first.eventLoop
        let isOrderly = try? await eventLoop.flatSubmit {
            let promise = eventLoop.makePromise(of: Bool.self)
            let deadline = eventLoop.scheduleTask(in: Self.stopTime) { promise.succeed(false) }
            first.value.leave { promise.succeed(true) }
            return promise.futureResult.always { _ in deadline.cancel() }
        }.get()
        await end()
        return isOrderly ?? false
    }

    private func end() async {
        for runtime in runtimes { try? await runtime.eventLoop.flatSubmit { runtime.value.stop() }.get() }
        try? await group.shutdownGracefully()
        // Until here, posted work may look for them.
        withExtendedLifetime(runtimes) { loops.discardPosted() }
    }
}
