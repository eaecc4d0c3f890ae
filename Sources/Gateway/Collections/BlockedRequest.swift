import KeyValue
import NIOCore
import Replica
import Routing

/// A command that waits until it finds something, such as `BLPOP`. In a transaction or a script it does not wait.
struct BlockedRequest {
    /// What the command does once its turn has come.
    let command: Command
    let form: OutcomeForm
    /// Asks the leader of the keys whether it is this client's turn.
    let turn: CollectionCommand
    /// Nil for ever.
    let timeout: TimeAmount?

    var withoutWaiting: Action {
        switch command {
        case .mutation(let mutation): .mutation(mutation, form)
        case .query: .query(.command(command), form)
        }
    }

    /// What has to be there.
    enum Awaited {
        case members(Collection.Kind)
        /// An entry behind this ID, for each key.
        case entries([StreamID])
        /// An entry that the group has not had.
        case groupEntries([UInt8])
    }
}

/// How long a command waits, in milliseconds. 0 is for ever.
typealias Timeout = Int64

extension CommandParser {
    /// In seconds, with decimals.
    func timeout(_ arguments: Arguments, _ index: Int) throws(RequestError) -> Timeout {
        guard let seconds = Double(arguments.text(index)), seconds.isFinite else {
            throw RequestError("ERR timeout is not a float or out of range")
        }
        guard seconds >= 0 else { throw RequestError("ERR timeout is negative") }
        guard seconds < 1e15 else { throw RequestError("ERR timeout is out of range") }
        return Int64((seconds * 1000).rounded(.up))
    }

    /// `action` is what the command does without waiting.
    func blocking(_ action: Action, _ keys: [[UInt8]], _ awaited: BlockedRequest.Awaited, _ timeout: Timeout) -> Action {
        let (command, form): (Command, OutcomeForm)
        switch action {
        case .mutation(let mutation, let own): (command, form) = (.mutation(mutation), own)
        case .query(.command(let read), let own): (command, form) = (read, own)
        default: return action
        }
        // When the client came. The leader serves who has waited longest.
        let arrival = Int64(clamping: wallClockMicroseconds())
        let turn: CollectionCommand
        switch awaited {
        case .members(let kind): turn = CollectionCommand(.awaitTurn, keys, numbers: [arrival, Int64(kind.rawValue)])
        case .entries(let ids):
            // Any entry can be the last one.
            let behind = ids.map { $0 == .lastEntry ? .zero : $0 }
            turn = CollectionCommand(.awaitTurn, keys, numbers: [arrival, 5] + behind.flatMap(\.numbers))
        case .groupEntries(let group): turn = CollectionCommand(.awaitTurn, keys, numbers: [arrival, 5], items: [group])
        }
        // No timer of the event loop takes more.
        let span = timeout > 0 && timeout < Int64.max / 4_000_000 ? TimeAmount.milliseconds(timeout) : nil
        return .blocked(BlockedRequest(command: command, form: form, turn: turn, timeout: span))
    }
}
