import DecreeInvariants
import DequeModule

/// A queue of requests that wait for an answer, numbered consecutively. They can be removed in any order, and the lowest unanswered number
/// is known without a search.
struct PendingRequestRing<Element> {
    /// The most by which the answered (nil) elements of `cells` may outnumber the unanswered ones. Beyond that, the unanswered requests
    /// move to `stragglers`, so that one slow request can't make `cells` grow without bound.
    private static var answeredCellsMax: Int { 4096 }

    /// The number of the oldest unanswered request, or `nextNumber` if there is none.
    private(set) var lowestUnansweredNumber: UInt64
    /// The requests from `firstCellNumber` on, in the order of their numbers. An element is nil if its request has been answered.
    private var cells: Deque<Element?> = []
    private var firstCellNumber: UInt64
    /// Old unanswered requests that were moved out of `cells` to keep it short, in ascending order. All are below `firstCellNumber`.
    private var stragglers: Deque<(number: UInt64, element: Element)> = []
    private(set) var unansweredCount: Int = 0

    init(lowestUnansweredNumber: UInt64 = 1) {
        self.lowestUnansweredNumber = lowestUnansweredNumber
        firstCellNumber = lowestUnansweredNumber
    }

    var nextNumber: UInt64 { firstCellNumber + UInt64(cells.count) }
    var isEmpty: Bool { unansweredCount == 0 }
    /// Whether a request has been answered although an earlier one still waits.
    var hasGaps: Bool { nextNumber - lowestUnansweredNumber > UInt64(unansweredCount) }

    mutating func append(_ element: Element) -> UInt64 {
        let number = nextNumber
        cells.append(element)
        unansweredCount += 1
        return number
    }

    subscript(number: UInt64) -> Element? {
        if number >= firstCellNumber { return number < nextNumber ? cells[Int(number - firstCellNumber)] : nil }
        guard number >= lowestUnansweredNumber else { return nil }
        let index = indexOfFirstStraggler(from: number)
        return index < stragglers.count && stragglers[index].number == number ? stragglers[index].element : nil
    }

    /// The lowest unanswered number that is not below `number`. If there is none, `nextNumber`.
    func firstUnansweredNumber(from number: UInt64) -> UInt64 {
        if number < firstCellNumber, case let index = indexOfFirstStraggler(from: number), index < stragglers.count {
            return stragglers[index].number
        }
        var next = min(max(number, firstCellNumber), nextNumber)
        while next < nextNumber, cells[Int(next - firstCellNumber)] == nil { next += 1 }
        return next
    }

    mutating func remove(_ number: UInt64) -> Element? {
        guard let element = self[number] else { return nil }
        if number < firstCellNumber {
            stragglers.remove(at: indexOfFirstStraggler(from: number))
        } else {
            cells[Int(number - firstCellNumber)] = nil
        }
        unansweredCount -= 1
        let areCellsSparse = cells.count > 2 * unansweredCount + Self.answeredCellsMax
        while let first = cells.first, first == nil || areCellsSparse {
            if let first { stragglers.append((firstCellNumber, first)) }
            cells.removeFirst()
            firstCellNumber += 1
        }
        lowestUnansweredNumber = stragglers.isEmpty ? firstCellNumber : stragglers[0].number
        invariant(isEmpty == (cells.isEmpty && stragglers.isEmpty), "a ring that is not empty begins with an unanswered element")
        return element
    }

    /// The numbers of the requests that still wait for an answer, ascending.
    var unansweredNumbers: [UInt64] {
        stragglers.map(\.number) + cells.indices.compactMap { cells[$0] == nil ? nil : firstCellNumber + UInt64($0) }
    }

    private func indexOfFirstStraggler(from number: UInt64) -> Int {
        var range = stragglers.indices
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            range = stragglers[middle].number < number ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        return range.lowerBound
    }
}
