import Glibc

/// Distinguishes the long run of `make soak` from the short one of `make test`.
package enum Soak {
    package static let isRunning: Bool = getenv("DECREE_SOAK") != nil

    /// All cases in a soak. Otherwise the first one, and every `step`th after it.
    package static func sample<Case>(_ cases: some Sequence<Case>, oneIn step: Int) -> [Case] {
        cases.enumerated().filter { isRunning || $0.offset.isMultiple(of: step) }.map(\.element)
    }
}
