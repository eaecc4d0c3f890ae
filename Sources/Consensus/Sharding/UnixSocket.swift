/// A Unix socket at which a node accepts clients.
package struct UnixSocket: Hashable, Sendable {
    package let path: String
    /// The file's permissions. A client needs write permission.
    package let mode: UInt32

    package static let defaultMode: UInt32 = 0o600
    /// The size of `sun_path`, without its final zero.
    private static let pathBytesMax: Int = 107

    package init(path: String, mode: UInt32 = defaultMode) {
        self.path = path
        self.mode = mode
    }

    package var octalMode: String { String(mode, radix: 8) }

    /// Parses octal file permissions. Nil unless they let the owner connect, since a node has to connect to an existing socket file to tell
    /// whether it is stale.
    package static func mode(_ text: String) -> UInt32? { UInt32(text, radix: 8).flatMap { 0o600...0o777 ~= $0 ? $0 : nil } }

    package static func problem(withMode text: String) -> String? {
        mode(text) == nil ? "'\(text)' is not an octal mode from 600 to 777, as in 660" : nil
    }

    package static func problem(withPath path: String) -> String? {
        guard path.first == "/", path.last != "/", path.utf8.allSatisfy({ $0 > UInt8(ascii: " ") }) else {
            return "write the absolute path of a file, without blanks, as in /run/decree/decree.sock"
        }
        guard path.utf8.count > pathBytesMax else { return nil }
        return "the path has \(path.utf8.count) bytes, and that of a socket at most \(pathBytesMax): choose a shorter one"
    }
}
