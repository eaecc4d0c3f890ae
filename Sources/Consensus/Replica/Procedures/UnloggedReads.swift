import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import DequeModule

/// The procedures that this leader has answered without an entry, for as long as their node may lack the answers.
///
/// The next command of the session names such a procedure as its `previous`, and a retry must not see that command's write. So the
/// answers enter the log before any later command of their session does.
struct UnloggedReads {
    private struct Read {
        let origin: NodeID
        let sequence: UInt64
        let previous: UInt64
        let reply: Bytes
        var isSentAgain: Bool = false
    }

    /// A session could not keep more.
    private static let bytesMax: Int = Sessions.outcomeBytesMax / 2

    /// Ascending by sequence.
    private var reads: [SessionID: Deque<Read>] = [:]
    private var byteCount: Int = 0

    var isEmpty: Bool { reads.isEmpty }

    func hasRoom(for reply: Bytes) -> Bool { byteCount + reply.count <= Self.bytesMax }

    mutating func add(_ reply: Bytes, of call: ProcedureCall) {
        forget(below: call.answeredBelow, of: call.id.session)
        // A script that has waited comes after later ones.
        let index: Int = reads[call.id.session]?.lastIndex { $0.sequence < call.id.sequence }.map { $0 + 1 } ?? 0
        let read: Read = Read(origin: call.origin, sequence: call.id.sequence, previous: call.previous, reply: reply)
        reads[call.id.session, default: []].insert(read, at: index)
        byteCount += reply.count
    }

    /// The entry for a procedure that its node has sent again; nil if it was not answered as a read, or has an entry already.
    mutating func entry(forRetry command: SessionCommand) -> Proposal? {
        let session = command.session
        guard let index = reads[session]?.firstIndex(where: { $0.sequence == command.sequence && !$0.isSentAgain }) else { return nil }
        reads[session]?[index].isSentAgain = true
        return reads[session].map { Self.entry($0[index], of: session, answeredBelow: command.answeredBelow) }
    }

    /// Takes the next entry that has to come before this proposal.
    mutating func takeEntry(before proposal: Proposal) -> Proposal? {
        let session = proposal.session
        guard reads[session] != nil else { return nil }
        let answeredBelow = SessionCommand.answeredBelow(in: proposal.command)
        forget(below: answeredBelow, of: session)
        guard let first = reads[session]?.first, first.sequence <= proposal.sequence else { return nil }
        forget(below: first.sequence + 1, of: session)
        // The proposal itself may be this entry.
        return first.sequence == proposal.sequence && first.isSentAgain ? nil : Self.entry(first, of: session, answeredBelow: answeredBelow)
    }

    private mutating func forget(below sequence: UInt64, of session: SessionID) {
        guard let index = reads.index(forKey: session) else { return }
        while let first = reads.values[index].first, first.sequence < sequence {
            byteCount -= reads.values[index].removeFirst().reply.count
        }
        if reads.values[index].isEmpty { reads.remove(at: index) }
    }

    /// The reply was right under the lease, so the entry has no conditions.
    private static func entry(_ read: Read, of session: SessionID, answeredBelow: UInt64) -> Proposal {
        let command = SessionCommand(
            session: session, sequence: read.sequence, answeredBelow: answeredBelow, previous: read.previous,
            mutation: .transaction(Transaction(conditions: [], commands: [], reply: read.reply)), answerBytesMax: UInt32(Outcome.bytesMax))
        return Proposal(origin: read.origin, session: session, sequence: read.sequence, command: command.bytes)
    }
}
