import DecreeLoops
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeStorage
import DecreeTransport
import NIOCore

extension NodeShards: OtherLoopsPort {
    func makeProxyExecutor(_ ordinal: Int) -> any CommandExecutor { ShardOnOtherLoop(ordinal, from: self) }

    func runOnOwningLoop(
        of ordinal: Int, _ work: @escaping @Sendable (ShardHost, @escaping (AdministrationReply) -> Void) -> Void,
        completion: @escaping (AdministrationReply) -> Void
    ) {
        ask(
            loopIndexes[ordinal], { ownerLoopIndex, answer in if let host = ownerLoopIndex.host { work(host, answer) } },
            completion: completion)
    }
}

/// What another event loop needs to read a replica's table by itself.
final class CrossLoopReadHandle: Sendable {
    let permit: ReadPermit
    let table: TableStore

    init(permit: ReadPermit, table: TableStore) {
        self.permit = permit
        self.table = table
    }
}

/// A router's proxy for a shard that another event loop owns. Commands reach the shard in order.
final class ShardOnOtherLoop: CommandExecutor, MachineClocks {
    private let ordinal: Int
    private let ownerLoopIndex: Int
    private unowned let shards: NodeShards
    /// Whether this node has the shard's table. Cached from the latest reply, since only the owning loop may query the shard.
    private(set) var hasLocalTable: Bool = false
    private var crossLoopReads: CrossLoopReadHandle?

    // Always empty: the loop that owns the shard reports its waiting commands.
    var waitingCommands: [WaitingCommand] { [] }

    init(_ ordinal: Int, from shards: NodeShards) {
        self.ordinal = ordinal
        self.shards = shards
        ownerLoopIndex = shards.loopIndexes[ordinal]
    }

    /// Runs the command on the event loop that owns the shard. Most commands take this path, so it is written to allocate few closures.
    func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        let loop = shards.loop
        let caller = NIOLoopBound(PendingCall(shard: self, completion: completion), eventLoop: loop.eventLoop)
        loop.post(to: ownerLoopIndex) { [members = shards.members, origin = loop.index, ownerLoopIndex, ordinal] in
            let there = members[ownerLoopIndex]
            let executor = there.table.executors[ordinal]
            executor.execute(command, isLocal: isLocal, connection: connection) {
                [loop = there.loop, hasTable = executor.hasLocalTable, crossLoopReads = there.crossLoopReads[ordinal]]
                reply
                in
                loop.post(to: origin) {
                    caller.value.shard.hasLocalTable = hasTable
                    caller.value.shard.crossLoopReads = crossLoopReads
                    caller.value.completion(reply)
                }
            }
        }
    }

    func tableForInlineReads() -> PermittedTable? {
        crossLoopReads.flatMap { $0.permit.permittedTable($0.table, self, batcher: shards.roundBatcher) }
    }

    /// Holds the completion in a struct. A closure passed directly as a generic argument would be wrapped in another closure.
    private struct PendingCall {
        let shard: ShardOnOtherLoop
        let completion: (ServiceReply) -> Void
    }

    /// Does nothing, since the gateway on the shard's own event loop turns key change reports on and off.
    func setKeyChangeReporting(_ isWanted: Bool) {}

    func administer(_ task: ShardOperatorTask, completion: @escaping (AdministrationReply) -> Void) {
        shards.ask(ownerLoopIndex, { [ordinal] in $0.table.executors[ordinal].administer(task, completion: $1) }, completion: completion)
    }
}

/// The network port for shards on a loop that does not run the transport. Like a real network, it drops messages when it is full.
final class TransportOnOtherLoop: NetworkPort {
    private unowned let shards: NodeShards

    init(from shards: NodeShards) { self.shards = shards }

    func send(_ envelope: Envelope, shard: ShardID) {
        shards.forwardUnlessFull(to: LoopPlacement.firstLoop) { $0.transport?.send(envelope, shard: shard) }
    }

    func send(_ message: ServiceMessage, to node: NodeID, shard: ShardID) {
        shards.forwardUnlessFull(to: LoopPlacement.firstLoop) { $0.transport?.send(message, to: node, shard: shard) }
    }

    func flush() { shards.loop.wakeReceivers() }
}
