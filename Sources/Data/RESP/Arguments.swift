/// A view of a request's arguments in the receive buffer or on Lua's stack. There is at least one, and the first is the command's name.
/// They are valid only while the request is handled: copy what you keep.
@usableFromInline package struct Arguments {
    @usableFromInline let all: UnsafeBufferPointer<UnsafeRawBufferPointer>

    @inlinable init(_ all: UnsafeBufferPointer<UnsafeRawBufferPointer>) { self.all = all }

    /// Calls `body` with a temporary `Arguments`. The bytes that `argument` returns must stay valid while `body` runs.
    @inlinable @inline(__always) package static func withBorrowed<Result, Failure>(
        count: Int, _ argument: (Int) -> UnsafeRawBufferPointer, to body: (Arguments) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try withUnsafeTemporaryAllocation(of: UnsafeRawBufferPointer.self, capacity: count) { (all) throws(Failure) in
            for index in 0..<count { all.initializeElement(at: index, to: argument(index)) }
            return try body(Arguments(UnsafeBufferPointer(rebasing: all[..<count])))
        }
    }

    @inlinable package var count: Int { all.count }
    package var byteCount: Int { all.reduce(0) { $0 + $1.count } }

    package func dropFirst(_ count: Int) -> Arguments { Arguments(UnsafeBufferPointer(rebasing: all.dropFirst(count))) }

    @inlinable package subscript(index: Int) -> UnsafeRawBufferPointer {
        precondition(index >= 0 && index < count, "a command reads only the arguments that it has")
        return all[index]
    }

    package func copy(_ index: Int) -> [UInt8] { [UInt8](self[index]) }

    /// Returns the beginning of an argument, for an error message.
    package func prefix(_ index: Int, _ length: Int = 128) -> String { String(decoding: self[index].prefix(length), as: UTF8.self) }

    package func text(_ index: Int) -> String { String(decoding: self[index], as: UTF8.self) }

    /// Parses an integer as Redis does: no spaces, no plus sign, no leading zeros.
    package func integer(_ index: Int) -> Int64? { Int64(digits: self[index]) }

    package func number(at index: Int) throws(RequestError) -> Int64 {
        guard let value = integer(index) else { throw .notAnInteger }
        return value
    }

    /// Whether an argument is `word`, in upper or lower case. `word` itself is given in upper case.
    package func isWord(_ index: Int, _ word: StaticString) -> Bool {
        let argument = self[index]
        guard argument.count == word.utf8CodeUnitCount else { return false }
        return word.withUTF8Buffer { letters in
            for (letter, byte) in zip(letters, argument) where letter != byte.uppercased { return false }
            return true
        }
    }
}

extension UInt8 {
    /// An ASCII letter in upper case; any other byte as it is.
    @inlinable package var uppercased: UInt8 { UInt8(ascii: "a") <= self && self <= UInt8(ascii: "z") ? self - 32 : self }
}

/// The reason why a request is rejected before it has any effect.
package struct RequestError: Error, Hashable {
    /// The error's code and its text.
    package let text: String
    /// Whether the request is well formed, but exceeds a limit that Redis does not have.
    package private(set) var exceedsLimit: Bool = false

    package init(_ text: String) { self.text = text }

    package init(limit text: String) {
        self.text = text
        exceedsLimit = true
    }

    /// Converts an untyped error. Swift does not infer typed throws for closures, so their errors arrive as `any Error`.
    package init(thrown error: any Error) { self = error as? RequestError ?? RequestError("ERR \(error)") }

    package static let syntax = RequestError("ERR syntax error")
    package static let notAnInteger = RequestError("ERR value is not an integer or out of range")

    package static func wrongArity(_ command: String) -> RequestError {
        RequestError("ERR wrong number of arguments for '\(command)' command")
    }
}
