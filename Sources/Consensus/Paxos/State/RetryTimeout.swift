/// How long to wait for an answer before a retry. It adapts to the link. A slow link is not a lossy one, and a message that is resent
/// too early delays those that are already in flight.
struct RetryTimeout: Hashable, Sendable {
    private let minimum: TimeSpan
    private let maximum: TimeSpan
    private(set) var currentTimeout: TimeSpan
    private var wasRequestResent = false
    /// The timeout as computed from the last measured round trip, before any doubling by back-off. Nil before the first answer.
    private(set) var measuredTimeout: TimeSpan?

    init(minimum: TimeSpan, maximum: TimeSpan) {
        self.minimum = minimum
        self.maximum = maximum
        currentTimeout = minimum
    }

    /// Doubles the timeout, because no answer came in time and the request is sent again. The doubling starts from at least `step`.
    mutating func doubleAfterTimeout(_ step: TimeSpan) {
        currentTimeout = min(max(currentTimeout, step) * 2, maximum)
        wasRequestResent = true
    }

    /// Adapts the timeout to an answer's round trip, unless the request was resent, which makes it ambiguous (Karn and Partridge, 1987).
    mutating func recordAnswer(after time: TimeSpan) {
        if !wasRequestResent {
            currentTimeout = min(max(time * 4, minimum), maximum)
            measuredTimeout = currentTimeout
        }
        wasRequestResent = false
    }
}
