/// Ends the process if a safety property does not hold, in release builds too. Continuing would risk a wrong answer, while recovering from
/// disk does not.
@inline(__always)
@inlinable package func invariant(
    _ holds: @autoclosure () -> Bool, _ property: @autoclosure () -> String, file: StaticString = #fileID, line: UInt = #line
) {
    if !holds() { violated(property(), file: file, line: line) }
}

@inline(never)
@usableFromInline package func violated(_ property: String, file: StaticString = #fileID, line: UInt = #line) -> Never {
    fatalError("invariant violated: \(property)", file: file, line: line)
}
