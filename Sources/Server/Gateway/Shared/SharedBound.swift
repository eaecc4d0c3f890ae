import Synchronization

/// Counts the bytes that are held for all clients of a node together, and limits their total. With a shared limit, one client may use much
/// while the others need little.
///
/// The first half of the limit is open to every client. The second half is only for clients that hold no more than half of the limit
/// divided by the number of clients. So the clients that hold the most wait, and do not block the others. At the limit, only clients that
/// hold next to nothing continue.
final class SharedBound: Sendable {
    /// An amount up to this is not counted, and never makes a client wait. The buffers of an idle client may keep as much.
    static let uncountedBytes = 16 << 10

    let bytesMax: Int
    private let totalBytes = Atomic(0)

    init(_ bytesMax: Int) { self.bytesMax = bytesMax }

    var bytes: Int { totalBytes.load(ordering: .relaxed) }

    /// Whether a client that holds `own` bytes, which are counted already, may hold more.
    func allowsMore(than own: Int, clients: Int) -> Bool {
        if own <= Self.uncountedBytes { return true }
        return switch pressure(at: bytes) {
        case .belowHalf: true
        case .aboveHalf: own <= bytesMax / 2 / max(clients, 1)
        case .atLimit: false
        }
    }

    /// Replaces a client's contribution to the total. Returns true if some clients that had to wait may continue.
    func update(_ own: Int, insteadOf earlier: Int) -> Bool {
        guard own != earlier else { return false }
        let (before, after) = totalBytes.add(own - earlier, ordering: .relaxed)
        return pressure(at: after).rawValue < pressure(at: before).rawValue
    }

    private enum Pressure: Int { case belowHalf, aboveHalf, atLimit }

    private func pressure(at bytes: Int) -> Pressure { bytes < bytesMax / 2 ? .belowHalf : bytes < bytesMax ? .aboveHalf : .atLimit }
}
