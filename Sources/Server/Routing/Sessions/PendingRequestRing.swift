import DecreeInvariants
import DequeModule

/// A queue of requests that wait for an answer, numbered consecutively. They can be removed in any order, and the lowest unanswered number
/// is known without a search.
struct PendingRequestRing<Element> {
    /// The most by which the answered (nil) elements of `recentRequests` may outnumber the unanswered ones. Beyond that, the unanswered requests
    /// move to `longUnansweredRequests`, so that one slow request can't make `recentRequests` grow without bound.
    private static var excessAnsweredEntriesMax: Int { 4096 }

    /// The number of the oldest unanswered request, or `nextNumber` if there is none.
    private(set) var lowestUnansweredNumber: UInt64
    /// The requests from `firstRecentNumber` on, in the order of their numbers. An element is nil if its request has been answered.
    private var recentRequests: Deque<Element?> = []
    private var firstRecentNumber: UInt64
    /// Old unanswered requests that were moved out of `recentRequests` to keep it short, in ascending order. All are below `firstRecentNumber`.
    private var longUnansweredRequests: Deque<(number: UInt64, element: Element)> = []
    private(set) var unansweredCount: Int = 0

    init(lowestUnansweredNumber: UInt64 = 1) {
        self.lowestUnansweredNumber = lowestUnansweredNumber
        firstRecentNumber = lowestUnansweredNumber
    }

    var nextNumber: UInt64 { firstRecentNumber + UInt64(recentRequests.count) }
    var isEmpty: Bool { unansweredCount == 0 }
    /// Whether a request has been answered although an earlier one still waits.
    var hasOutOfOrderAnswers: Bool { nextNumber - lowestUnansweredNumber > UInt64(unansweredCount) }

    mutating func append(_ element: Element) -> UInt64 {
        let number = nextNumber
        recentRequests.append(element)
        unansweredCount += 1
        return number
    }

    subscript(number: UInt64) -> Element? {
        if number >= firstRecentNumber { return number < nextNumber ? recentRequests[Int(number - firstRecentNumber)] : nil }
        guard number >= lowestUnansweredNumber else { return nil }
        let index = indexOfFirstStraggler(from: number)
        return index < longUnansweredRequests.count && longUnansweredRequests[index].number == number
            ? longUnansweredRequests[index].element : nil
    }

    /// The lowest unanswered number that is not below `number`. If there is none, `nextNumber`.
    func firstUnansweredNumber(from number: UInt64) -> UInt64 {
        if number < firstRecentNumber, case let index = indexOfFirstStraggler(from: number), index < longUnansweredRequests.count {
            return longUnansweredRequests[index].number
        }
        var next = min(max(number, firstRecentNumber), nextNumber)
        while next < nextNumber, recentRequests[Int(next - firstRecentNumber)] == nil { next += 1 }
        return next
    }

    mutating func remove(_ number: UInt64) -> Element? {
        guard let element = self[number] else { return nil }
        if number < firstRecentNumber {
            longUnansweredRequests.remove(at: indexOfFirstStraggler(from: number))
        } else {
            recentRequests[Int(number - firstRecentNumber)] = nil
        }
        unansweredCount -= 1
        let areCellsSparse = recentRequests.count > 2 * unansweredCount + Self.excessAnsweredEntriesMax
        while let first = recentRequests.first, first == nil || areCellsSparse {
            if let first { longUnansweredRequests.append((firstRecentNumber, first)) }
            recentRequests.removeFirst()
            firstRecentNumber += 1
        }
        lowestUnansweredNumber = longUnansweredRequests.isEmpty ? firstRecentNumber : longUnansweredRequests[0].number
        invariant(
            isEmpty == (recentRequests.isEmpty && longUnansweredRequests.isEmpty),
            "a ring that is not empty begins with an unanswered element")
        return element
    }

    /// The numbers of the requests that still wait for an answer, ascending.
    var unansweredNumbers: [UInt64] {
        longUnansweredRequests.map(\.number)
            + recentRequests.indices.compactMap { recentRequests[$0] == nil ? nil : firstRecentNumber + UInt64($0) }
    }

    private func indexOfFirstStraggler(from number: UInt64) -> Int {
        var range = longUnansweredRequests.indices
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            range = longUnansweredRequests[middle].number < number ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        return range.lowerBound
    }
}
