/// The kinds of faults that a run can inject.
enum FaultKind: String, CaseIterable {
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
    case lostTable = "table lost"
    case wrongRow = "row wrong in a table"
    case flippedSnapshot = "bit flipped in a snapshot"
    case lostLedger = "replica's directory lost"
    case rolledBack = "replica's directory rolled back"
    case clockJump = "wall clock jumps"
    case clockRate = "clock rate changed"
    case clockBeyondBound = "clock beyond the bound"
    case handover = "leadership given away"
    case contestedLease = "lease contested"
    case absence = "node away during a replacement"
    case holderWithoutEntries = "holder without entries"
    case holderCut = "holder cut off"
    case holderCutAtHandover = "holder cut off in a handover"
    case holderCutAtRestart = "holder cut off as its leader restarts"
    case holderCutWithLeader = "holder cut off with its leader"

    private static let harshOnDisks: [FaultKind] = [.powerLossInOperation, .powerLossEverywhere, .failedSync, .diskError, .fullDisk]

    /// All kinds but those that belong to runs which are selected separately.
    static let usual = allCases.filter { $0 != .absence && $0 != .lostReplies && $0.category != .holder }

    /// Damage that a run may draw. The other kinds of damage are known to go unnoticed sometimes: docs/internals/simulation-checks.md, "What is not covered".
    static let damage: [FaultKind] = [
        .flippedLedger, .lostLedger, .lostLedger, .lostTable, .flippedTableLog, .flippedSnapshot, .wrongRow, .wrongRow, .rolledBack,
        .rolledBack,
    ]

    enum Category { case process, disk, rest, network, clock, leadership, holder }

    var category: Category {
        switch self {
        case .powerLoss, .powerLossEverywhere, .kill, .killAtMessage, .pause: .process
        case .powerLossInOperation, .slowLedger, .slowTable, .failedSync, .diskError, .fullDisk, .longReader: .disk
        case .isolation, .partition, .mute, .deaf, .oneWayCut, .partialCut, .flappingLink, .datagramCut, .connectionCut, .slowLink,
            .brokenConnection, .lossyNetwork, .lostReplies:
            .network
        case .flippedLedger, .flippedLedgerLog, .flippedTable, .flippedTableLog, .flippedSnapshot, .lostTable, .wrongRow, .lostLedger,
            .rolledBack, .absence:
            .rest
        case .clockJump, .clockRate, .clockBeyondBound: .clock
        case .handover, .contestedLease: .leadership
        case .holderWithoutEntries, .holderCut, .holderCutAtHandover, .holderCutAtRestart, .holderCutWithLeader: .holder
        }
    }

    var feature: Feature? {
        switch category {
        case .process: self == .pause ? nil : .crash
        case .disk, .rest: .diskFault
        case .network, .holder: .networkFault
        case .clock: .clockFault
        case .leadership: nil
        }
    }

    /// How often this kind is drawn in relation to the others, in a run that uses it.
    func weight(in profile: Profile) -> Int {
        switch (profile, self) {
        // Drawn separately: a run whose clocks break the bound proves nothing about leases.
        case (_, .clockBeyondBound): 0
        // Drawn separately: the damaged node may be out for the rest of the run.
        case _ where category == .rest: 0
        case (.lan, _) where Self.harshOnDisks.contains(self), (.wan, _) where Self.harshOnDisks.contains(self): 0
        case (_, .contestedLease): 3
        case (.disk, .pause): 1
        case (.disk, _): category == .disk || category == .process ? 4 : 1
        default: 2
        }
    }
}
