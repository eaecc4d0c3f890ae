/// Requests to one node that are sent without waiting for each answer. The answers come in the order of the requests.
package struct RequestPipeline {
    private let words: (_ index: Int) -> [String]
    private let count: Int
    private let inFlightMax: Int
    private var sentCount: Int = 0
    private var answeredCount: Int = 0

    /// Creates a pipeline of `count` requests. `words` returns a request's arguments, without the leading `DECREE`.
    init(count: Int, inFlightMax: Int, words: @escaping (_ index: Int) -> [String]) {
        self.count = count
        self.inFlightMax = inFlightMax
        self.words = words
    }

    package var isAnswered: Bool { answeredCount == count }
    var inFlightCount: Int { sentCount - answeredCount }

    /// Returns the requests that may be sent now, and counts them as in flight.
    package mutating func takeRequestsToSend() -> [[String]] {
        let indices = sentCount..<min(count, answeredCount + inFlightMax)
        sentCount = indices.upperBound
        return indices.map { ["DECREE"] + words($0) }
    }

    package mutating func recordAnswer() { answeredCount += 1 }

    /// Marks the unanswered requests to be sent again, after their connection closed.
    mutating func rewind() { sentCount = answeredCount }
}
