import Foundation

/// The `decree` that was built together with these tests.
enum DecreeExecutable {
    static let path: String = {
        if let path = ProcessInfo.processInfo.environment["DECREE_EXECUTABLE"] { return path }
        let beside = URL(fileURLWithPath: CommandLine.arguments[0]).deletingLastPathComponent().appendingPathComponent("decree").path
        if access(beside, X_OK) == 0 { return beside }
        let package = URL(fileURLWithPath: #filePath).pathComponents.dropLast(4)
        return NSString.path(withComponents: package + [".build", "debug", "decree"])
    }()

    /// Whether it is the program of `make build`, as in `make test-long`.
    static let isOptimized: Bool = path.hasSuffix("/release/decree")

    /// The program of the last release. `make test-upgrade` builds it and sets `DECREE_RELEASED` to its path.
    static let released = ProcessInfo.processInfo.environment["DECREE_RELEASED"]
}
