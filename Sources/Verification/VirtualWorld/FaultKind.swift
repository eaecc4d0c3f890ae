/// The kinds of faults that a run can inject.
package enum FaultKind: String, CaseIterable, Sendable {
    case powerLoss = "power lost"
    case powerLossInOperation = "power lost in a disk operation"
    case powerLossEverywhere = "power lost everywhere"
    case kill = "process killed"
    case killAtMessage = "process killed at a word"
    case pause = "process paused"
    case isolation = "node isolated"
    case partition = "partition into two sides"
    case mute = "node heard by nobody"
    case deaf = "node hears nobody"
    case oneWayCut = "link cut one way"
    case partialCut = "link cut both ways"
    case flappingLink = "link flapping"
    case datagramCut = "link without datagrams"
    case connectionCut = "link without connections"
    case slowLink = "link slow"
    case brokenConnection = "connection broken"
    case lossyNetwork = "network lossy"
    case lostReplies = "replies lost"
    case slowLedger = "ledger slow"
    case slowTable = "table slow"
    case failedSync = "sync failed"
    case diskError = "disk error"
    case fullDisk = "disk full"
    case longReader = "reader stays"
    case flippedLedger = "bit flipped in a ledger"
    case flippedLedgerLog = "bit flipped in a ledger's log"
    case flippedTable = "bit flipped in a table"
    case flippedTableLog = "bit flipped in a table's log"
    case lostWrite = "write of a table lost"
    case misdirectedWrite = "write of a table misdirected"
    case lostTable = "table lost"
    case wrongRow = "row wrong in a table"
    case flippedSnapshot = "bit flipped in a snapshot"
    case lostLedger = "replica's directory lost"
    case rolledBack = "replica's directory rolled back"
    case clockJump = "wall clock jumps"
    case clockRate = "clock rate changed"
    case clockBeyondBound = "clock beyond the bound"
    case wildClock = "clock stopped, jumping or at any rate"
    case frozenMachine = "machine frozen with its clocks"
    case handover = "leadership given away"
    case contestedLease = "lease contested"
    case absence = "node away during a replacement"
    case holderWithoutEntries = "holder without entries"
    case holderCut = "holder cut off"
    case holderCutAtHandover = "holder cut off in a handover"
    case holderCutAtRestart = "holder cut off as its leader restarts"
    case holderCutWithLeader = "holder cut off with its leader"

    /// All kinds, except those that only specially selected runs inject.
    package static let usual = allCases.filter {
        ![.absence, .lostReplies, .lostWrite, .misdirectedWrite, .wildClock, .frozenMachine].contains($0) && $0.category != .holder
    }

    /// The faults that need nothing but a `VirtualNetwork`.
    package static let ofLinks = usual.filter { $0.category == .network }

    /// Damage that a run may draw. The other kinds of damage are known to go unnoticed sometimes:
    /// docs/internals/simulation-checks.md, "What is not covered".
    package static let damage: [FaultKind] = [
        .flippedLedger, .lostLedger, .lostLedger, .lostTable, .flippedTableLog, .flippedSnapshot, .wrongRow, .wrongRow, .rolledBack,
        .rolledBack,
    ]

    /// Damage to the pages of tables, which a run draws separately.
    package static let ofPages: [FaultKind] = [.lostWrite, .lostWrite, .misdirectedWrite, .flippedTable]

    package enum Category { case process, disk, rest, network, clock, leadership, holder }

    package var category: Category {
        switch self {
        case .powerLoss, .powerLossEverywhere, .kill, .killAtMessage, .pause: .process
        case .powerLossInOperation, .slowLedger, .slowTable, .failedSync, .diskError, .fullDisk, .longReader: .disk
        case .isolation, .partition, .mute, .deaf, .oneWayCut, .partialCut, .flappingLink, .datagramCut, .connectionCut, .slowLink,
            .brokenConnection, .lossyNetwork, .lostReplies:
            .network
        case .flippedLedger, .flippedLedgerLog, .flippedTable, .flippedTableLog, .flippedSnapshot, .lostTable, .wrongRow, .lostLedger,
            .rolledBack, .absence, .lostWrite, .misdirectedWrite:
            .rest
        case .clockJump, .clockRate, .clockBeyondBound, .wildClock, .frozenMachine: .clock
        case .handover, .contestedLease: .leadership
        case .holderWithoutEntries, .holderCut, .holderCutAtHandover, .holderCutAtRestart, .holderCutWithLeader: .holder
        }
    }
}
