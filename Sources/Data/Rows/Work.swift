/// What work on rows costs. A unit is about a microsecond. Where a command stops between two steps follows from these numbers, so they are part
/// of the log's format.
package enum Work {
    package static let lookUp: Int = 4
    package static let write: Int = 6
    package static let bytesOfUnit: Int = 512

    package static func ofBytes(_ byteCount: Int) -> Int { byteCount / bytesOfUnit }
    /// What it costs to bring a stored string into the table's batch for a change of its TTL or of a part. The rate is low, so that commands
    /// on one or two long strings stay short. It is there to limit a batch, which ends only between entries.
    package static func ofKeptBytes(_ byteCount: Int) -> Int { byteCount / (8 * bytesOfUnit) }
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
    /// From feature level 7 on, the first change of each string is also charged `Work.ofKeptBytes`.
    let countsKeptBytes: Bool

    package init(_ workLeft: Int, countsWholeStrings: Bool = true, countsKeptBytes: Bool = false) {
        self.countsKeptBytes = countsKeptBytes
        self.workLeft = workLeft
        self.countsWholeStrings = countsWholeStrings
    }

    package func spend(_ work: Int) throws(TooMuchWork) {
        workLeft -= work
        if workLeft < 0 { throw TooMuchWork() }
    }
}
