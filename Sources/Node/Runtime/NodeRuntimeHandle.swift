import Encryption
import Gateway
import KeyValue
import Logging
import NIOCore
import NIOPosix
import Replica
import Sharding

/// Starts and stops a node's runtime from outside its event loop.
struct NodeRuntimeHandle: Sendable {
    /// The time limit for a whole graceful stop.
    private static let stopTime = TimeAmount.seconds(5)

    private let group: MultiThreadedEventLoopGroup
    private let runtime: NIOLoopBound<NodeRuntime>

    private init(group: MultiThreadedEventLoopGroup, runtime: NIOLoopBound<NodeRuntime>) {
        self.group = group
        self.runtime = runtime
    }

    /// Throws if a port can't be opened.
    static func start(
        cluster: ClusterDescription, node: NodeDescription, storage: NodeStorage, disk: DiskUsage, mailbox: StorageMailbox, clientsMax: Int,
        encryption: Encryption?, users: Users, file: OwnClusterFile, manager: ServiceManager?, log: Logger
    ) async throws -> NodeRuntimeHandle {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let eventLoop = group.next()
        let runtime = try await eventLoop.submit {
            let runtime = NodeRuntime(
                cluster: cluster, node: node, storage: storage, disk: disk, mailbox: mailbox,
                clientsMax: clientsMax, encryption: encryption, users: users, file: file, manager: manager,
                eventLoop: eventLoop, log: log)
            return NIOLoopBound(runtime, eventLoop: eventLoop)
        }.get()
        let handle = NodeRuntimeHandle(group: group, runtime: runtime)
        do {
            try await eventLoop.flatSubmit { runtime.value.start() }.get()
        } catch {
            // The process may try again, and some ports may be open already.
            await handle.end()
            throw error
        }
        return handle
    }

    /// The event loop must not have ended.
    func execute(_ command: Command) -> EventLoopFuture<ServiceReply> {
        let eventLoop = group.next()
        let runtime = runtime
        let answer = eventLoop.makePromise(of: ServiceReply.self)
        eventLoop.execute { runtime.value.localCommands.execute(command, answer: answer) }
        return answer.futureResult
    }

    /// Lets these users in from now on.
    func use(_ users: Users) async { try? await group.next().submit { [runtime] in runtime.value.use(users) }.get() }

    /// May be called on any thread.
    func report() -> EventLoopFuture<NodeReport> {
        let runtime = runtime
        return group.next().submit {
            guard let report = runtime.value.report() else { throw ChannelError.eof }
            return report
        }
    }

    /// False if the stop took too long. Some client or shard was then left as after a crash.
    func stop() async -> Bool {
        let eventLoop = group.next()
        let runtime = runtime
        let isOrderly = try? await eventLoop.flatSubmit {
            let promise = eventLoop.makePromise(of: Bool.self)
            let deadline = eventLoop.scheduleTask(in: Self.stopTime) { promise.succeed(false) }
            runtime.value.leave().whenComplete { _ in promise.succeed(true) }
            return promise.futureResult.always { _ in deadline.cancel() }
        }.get()
        await end()
        return isOrderly ?? false
    }

    private func end() async {
        let runtime = runtime
        try? await group.next().flatSubmit { runtime.value.stop() }.get()
        try? await group.shutdownGracefully()
    }
}
