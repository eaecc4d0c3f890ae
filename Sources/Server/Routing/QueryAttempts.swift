import DecreePaxos

/// Decides which answers to a query are no older than the answer to the query before it (docs/internals/pipelines.md, "The order of reads").
///
/// A token has the query's number in its lower bits, and the attempt above them.
struct QueryAttempts {
    static let numberBits: UInt64 = 48

    /// Where the last copy went, and its token.
    private(set) var last: (replica: NodeID, token: UInt64)?
    /// The answer to the last copy has come, and did not count.
    private(set) var needsAnother: Bool = false
    /// The replica whose answer the connection has had last, if that was while this query was open.
    private(set) var source: NodeID?
    private var attempt: UInt64 = 0
    /// Copies of this attempt or a later one have left after that answer.
    private var firstFresh: UInt64 = 0

    static func number(in token: UInt64) -> UInt64 { token & (1 << numberBits - 1) }

    /// A repeated copy keeps its token if it can, so that a replica which is still reading does not begin again.
    mutating func token(of number: UInt64, to replica: NodeID) -> UInt64 {
        let token: UInt64 = number | (replica == source ? attempt : max(attempt, firstFresh)) << Self.numberBits
        last = (replica, token)
        needsAnother = false
        return token
    }

    mutating func beginAnother() { attempt = max(attempt, firstFresh) + 1 }

    mutating func follow(answerOf replica: NodeID) {
        source = replica
        firstFresh = attempt + 1
    }

    func counts(_ token: UInt64, from replica: NodeID) -> Bool { replica == source || token >> Self.numberBits >= firstFresh }

    func isLast(_ token: UInt64, to replica: NodeID) -> Bool { last?.token == token && last?.replica == replica }

    mutating func dropAnswer(_ token: UInt64, from replica: NodeID) { if isLast(token, to: replica) { needsAnother = true } }
}
