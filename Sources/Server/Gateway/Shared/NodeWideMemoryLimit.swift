import Synchronization

/// Limits the total bytes that a node buffers for all its clients. Unlike a limit for each client, it lets one client use a lot of memory
/// while the others need little.
///
/// While the total is below half of the limit, every client may buffer more. Above that, a client may only if it uses no more than its
/// equal share of half the limit. So the clients that use the most have to wait, and the others go on. At the limit, only clients within
/// `exemptBytesPerClient` go on.
final class NodeWideMemoryLimit: Sendable {
    /// A client's buffers up to this size are not counted against the limit, and never make it wait. An idle client may keep buffers of
    /// this size allocated.
    static let exemptBytesPerClient = 16 << 10

    let bytesMax: Int
    private let usedByteCounter = Atomic(0)

    init(_ bytesMax: Int) { self.bytesMax = bytesMax }

    var usedBytes: Int { usedByteCounter.load(ordering: .relaxed) }

    /// Whether a client may buffer more. `own` is the number of bytes that it has buffered now, which the total already includes.
    func mayClientBufferMore(bufferedBytes own: Int, clientCount clients: Int) -> Bool {
        if own <= Self.exemptBytesPerClient { return true }
        return switch fillLevel(at: usedBytes) {
        case .belowHalf: true
        case .aboveHalf: own <= bytesMax / 2 / max(clients, 1)
        case .atLimit: false
        }
    }

    /// Updates the total when a client's buffered bytes change from `earlier` to `own`. Returns true if that has freed enough memory to
    /// wake the clients that wait for it.
    func updateAndCheckIfFreed(_ own: Int, replacing earlier: Int) -> Bool {
        guard own != earlier else { return false }
        let (before, after) = usedByteCounter.add(own - earlier, ordering: .relaxed)
        return fillLevel(at: after).rawValue < fillLevel(at: before).rawValue
    }

    private enum FillLevel: Int { case belowHalf, aboveHalf, atLimit }

    private func fillLevel(at bytes: Int) -> FillLevel { bytes < bytesMax / 2 ? .belowHalf : bytes < bytesMax ? .aboveHalf : .atLimit }
}
