/// What work on rows costs. A unit is about a microsecond. Where a command stops between two steps follows from these numbers, so they are part
/// of the log's format.
package enum Work {
    package static let lookUp: Int = 4
    package static let write: Int = 6
    package static let bytesOfUnit: Int = 512

    package static func ofBytes(_ byteCount: Int) -> Int { byteCount / bytesOfUnit }
    package static func ofReading(_ element: Element) -> Int { 1 + ofBytes(element.subkey.count + element.value.count) }
}

/// Rows that have a `WorkLimit` throw this once it is used up.
package struct TooMuchWork: Error {
    package init() {}
}

/// It is a class, since reads can't change their rows.
package final class WorkLimit {
    package var workLeft: Int
    /// Below feature level 4, a command that uses a part of a string is charged for all of it.
    let countsWholeStrings: Bool

    package init(_ workLeft: Int, countsWholeStrings: Bool = true) {
        self.workLeft = workLeft
        self.countsWholeStrings = countsWholeStrings
    }

    package func spend(_ work: Int) throws(TooMuchWork) {
        workLeft -= work
        if workLeft < 0 { throw TooMuchWork() }
    }
}
