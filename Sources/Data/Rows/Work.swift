/// The costs of operations on rows, in units of about a microsecond. They decide where each step of a long command ends, so they are part
/// of the log's format.
package enum Work {
    package static let lookUp: Int = 4
    package static let write: Int = 6
    package static let bytesPerUnit: Int = 512

    package static func ofBytes(_ byteCount: Int) -> Int { byteCount / bytesPerUnit }
    /// The cost of loading a stored string into the table's write batch, to change its TTL or a part of it. This charge limits the batch's
    /// size, since a batch can end only between entries. The rate is low, so that a command on one or two long strings fits in one step.
    package static func ofLoadedBytes(_ byteCount: Int) -> Int { byteCount / (8 * bytesPerUnit) }
    package static func ofReading(_ element: Element) -> Int { 1 + ofBytes(element.subkey.count + element.value.count) }
}

/// Thrown by a call on rows whose `WorkLimit` is used up.
package struct TooMuchWork: Error {
    package init() {}
}

/// A budget of `Work` units. It is a class because reads are non-mutating, but have to spend from it.
package final class WorkLimit {
    package var workLeft: Int
    /// Whether a command that uses only a part of a string is charged for the whole string. True below feature level 4.
    let chargesWholeStrings: Bool
    /// Whether the first change to each string also costs `Work.ofLoadedBytes`. True from feature level 7 on.
    let chargesLoadedBytes: Bool

    package init(_ workLeft: Int, chargesWholeStrings: Bool = true, chargesLoadedBytes: Bool = false) {
        self.chargesLoadedBytes = chargesLoadedBytes
        self.workLeft = workLeft
        self.chargesWholeStrings = chargesWholeStrings
    }

    package func spend(_ work: Int) throws(TooMuchWork) {
        workLeft -= work
        if workLeft < 0 { throw TooMuchWork() }
    }
}
