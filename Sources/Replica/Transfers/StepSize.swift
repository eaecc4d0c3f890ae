import Paxos

/// How many bytes one write of a split's receiver takes. A single larger part goes alone.
///
/// Small steps leave room for clients, but each costs a round trip. So steps grow while clients wait for the copy, as far as the link
/// carries them in time.
struct StepSize {
    private(set) var byteCount: Int
    private let usual: Int
    private let largest: Int
    private let timeMax: TimeSpan

    init(_ limits: ShardLimits, timeMax: TimeSpan) {
        usual = limits.movedBytesMax
        byteCount = usual
        largest = max(usual, min(16 * usual, limits.encodedBytesMax / 4))
        self.timeMax = timeMax
    }

    mutating func sent(_ count: Int, in time: TimeSpan, clientsWait: Bool) {
        if time > timeMax {
            byteCount = max(byteCount / 2, usual)
        } else if clientsWait, time < timeMax / 2, count >= byteCount / 2 {
            byteCount = min(2 * byteCount, largest)
        }
    }

    mutating func reset() { byteCount = usual }
}
