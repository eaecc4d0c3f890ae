import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DequeModule

/// Keeps each connection's order when its node gets or loses a replica. The two executors have sessions of their own, so a connection's
/// commands go to the next one only when the former has answered all that it has. Other connections do not wait.
final class ExecutorChange: CommandExecutor {
    private typealias Held = (command: Command, isLocal: Bool, completion: (ServiceReply) -> Void)

    private var former: (any CommandExecutor)?
    private let next: any CommandExecutor
    private var held: [ConnectionID: Deque<Held>] = [:]

    /// Nil if no client waits for `former`.
    init?(from former: any CommandExecutor, to next: any CommandExecutor) {
        self.former = former
        self.next = next
        for connection in former.connections where connection.isClient { held[connection] = [] }
        if held.isEmpty { return nil }
    }

    /// Sends the commands whose turn has come. Returns false once no connection is left.
    func advance() -> Bool {
        let free: Set<ConnectionID> = Set(held.keys).subtracting(former?.connections ?? [])
        for connection in free.sorted(by: { $0.rawValue < $1.rawValue }) {
            // The queue stays until it is empty, since a refusal's completion may bring the connection's next command.
            while let (command, isLocal, completion) = held[connection]?.popFirst() {
                next.execute(command, isLocal: isLocal, connection: connection, completion: completion)
            }
            held[connection] = nil
        }
        if held.isEmpty { former = nil }
        return !held.isEmpty
    }

    func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        guard held.isEmpty || held[connection]?.append((command, isLocal, completion)) == nil else { return }
        next.execute(command, isLocal: isLocal, connection: connection, completion: completion)
    }

    var featureLevel: UInt16 { next.featureLevel }
    var hasTable: Bool { next.hasTable }
    var waits: [Wait] { next.waits }
    var connections: [ConnectionID] { next.connections + held.keys }

    // The gateway reads inline only for a connection that has nothing in flight.
    func leasedTable() -> LeasedTable? { next.leasedTable() }
    func answerInline(_ procedure: Procedure) -> Outcome? { next.answerInline(procedure) }

    func reportChanges(_ isWanted: Bool) { next.reportChanges(isWanted) }
    func administer(_ task: ShardTask, completion: @escaping (AdministrationReply) -> Void) {
        next.administer(task, completion: completion)
    }
}
