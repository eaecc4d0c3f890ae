import Glibc

/// The seeds of random tests. They are fixed, so that `make test` gives the same verdict each time. `make soak` passes fresh ones.
package enum TestSeeds {
    package static let first: UInt64 = number("DECREE_SEED") ?? 2_000_000

    /// Consecutive seeds. `DECREE_SEEDS` overrides their count.
    package static func some(_ count: UInt64) -> [UInt64] { (0..<max(1, number("DECREE_SEEDS") ?? count)).map { first &+ $0 } }

    private static func number(_ variable: String) -> UInt64? { getenv(variable).flatMap { UInt64(String(cString: $0)) } }
}
