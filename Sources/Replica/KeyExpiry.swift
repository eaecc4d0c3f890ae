import Paxos

/// What a leader has to remember so that keys expire. It has the rows of expired keys deleted, a bounded number with each entry of the log. Before
/// a write or a read that may depend on a key whose time has just come, an entry says what time it is.
struct KeyExpiry {
    private(set) var ballot: Ballot?
    /// When the next key expires, or somewhat earlier. 0 until the table has said.
    private var next: UInt64? = 0
    /// The newest time in the log's proposals.
    private var said: UInt64 = 0
    private var isAsking = false
    /// The table has to look at all keys again, also at those that it has reported before.
    private(set) var isAnew = true
    /// Proposals with expired keys that are not applied yet.
    private var underWay = 0

    static let underWayMax = 8
    /// Clients are served between two of these proposals.
    static let underWayMaxBesideClients = 1

    init() {}

    init(ballot: Ballot) { self.ballot = ballot }

    /// Whether any key may expire.
    var isNeeded: Bool { next != nil }

    /// Whether a key has expired since the time that the log says.
    func mustSay(_ time: UInt64) -> Bool { next.map { said < max($0, 1) && $0 <= time } ?? false }

    func hasSaid(_ time: UInt64) -> Bool { said >= time }

    mutating func says(_ time: UInt64) { said = max(said, time) }

    /// When the table has to be asked; nil if only something else can make that due.
    func asksAt(besideClients: Bool) -> UInt64? {
        isAsking || underWay >= (besideClients ? Self.underWayMaxBesideClients : Self.underWayMax) ? nil : isAnew ? 0 : next
    }

    mutating func asks() { (isAsking, isAnew) = (true, false) }

    /// Without the time nothing can be proposed, and the next time may be earlier. So keys that the table has reported may be left.
    mutating func timeIsUnknown() { (isAnew, underWay) = (true, 0) }

    /// Returns the keys that have to be deleted.
    mutating func heard(_ expiry: TableExpiry) -> [[UInt8]] {
        next = expiry.next
        guard let expired = expiry.expired else { return [] }
        isAsking = false
        if !expired.isEmpty { underWay += 1 }
        return expired
    }

    mutating func applied() { underWay = max(0, underWay - 1) }
}
