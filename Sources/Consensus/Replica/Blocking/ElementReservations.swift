import DecreeInvariants
import DecreePaxos
import DecreeRows
import DequeModule

/// The elements that are reserved for woken clients, until the table applies the commands that take them. A reserved element wakes no other
/// client.
struct ElementReservations {
    private final class Reservation {
        let key: Key
        let client: BlockedRequest.ClientID
        let expiresAt: Instant
        var hasEnded: Bool = false

        init(key: Key, client: BlockedRequest.ClientID, expiresAt: Instant) {
            self.key = key
            self.client = client
            self.expiresAt = expiresAt
        }
    }

    /// A woken client that does not take its element within this time counts as disconnected.
    private static let timeout: TimeSpan = .milliseconds(1000)

    private var reservationsByKey: [Key: Deque<Reservation>] = [:]
    /// All reservations, ascending by `expiresAt`. One that has ended is removed only when it reaches the front.
    private var reservationsByDeadline: Deque<Reservation> = []

    var isEmpty: Bool { reservationsByDeadline.isEmpty }
    var deadline: Instant { reservationsByDeadline.first?.expiresAt ?? .distantFuture }

    func count(of key: Key) -> Int64 { Int64(reservationsByKey[key]?.count ?? 0) }

    mutating func reserveElement(_ key: Key, for client: BlockedRequest.ClientID, at now: Instant) {
        let reservation = Reservation(key: key, client: client, expiresAt: now + Self.timeout)
        reservationsByKey[key, default: []].append(reservation)
        reservationsByDeadline.append(reservation)
    }

    mutating func endOldestReservation(of key: Key) { if reservationsByKey[key] != nil { endReservation(at: 0, of: key) } }

    mutating func removeIfReserved(_ key: Key, for client: BlockedRequest.ClientID) -> Bool {
        guard let index = reservationsByKey[key]?.firstIndex(where: { $0.client == client }) else { return false }
        endReservation(at: index, of: key)
        return true
    }

    /// Ends one reservation that has timed out, and returns its key. Nil if none has timed out.
    mutating func endOneExpiredReservation(at now: Instant) -> Key? {
        guard let first = reservationsByDeadline.first, first.expiresAt <= now else { return nil }
        endOldestReservation(of: first.key)
        return first.key
    }

    private mutating func endReservation(at index: Int, of key: Key) {
        reservationsByKey[key]?.remove(at: index).hasEnded = true
        if reservationsByKey[key]?.isEmpty == true { reservationsByKey[key] = nil }
        while reservationsByDeadline.first?.hasEnded == true { reservationsByDeadline.removeFirst() }
        invariant(reservationsByKey.isEmpty == reservationsByDeadline.isEmpty, "both indexes are empty once the last reservation has ended")
    }
}
