import Glibc

/// A shortage of file descriptors, and the limit that causes it. It does not indicate a disk fault.
package struct DescriptorShortage: Hashable, CustomStringConvertible {
    private let isSystemWide: Bool

    /// Returns nil unless the error is `EMFILE` or `ENFILE`.
    package init?(errorNumber: Int32) {
        guard errorNumber == EMFILE || errorNumber == ENFILE else { return nil }
        isSystemWide = errorNumber == ENFILE
    }

    /// Probes for a shortage. Returns nil if the process can open `count` more files now.
    package init?(needing count: Int) {
        var opened: [Int32] = []
        defer { for descriptor in opened { close(descriptor) } }
        while opened.count < count, case let descriptor = open("/", O_RDONLY | O_CLOEXEC), descriptor >= 0 { opened.append(descriptor) }
        guard opened.count < count else { return nil }
        self.init(errorNumber: errno)
    }

    package var description: String {
        isSystemWide
            ? "the system has too many open files; raise its limit (sysctl fs.file-max)"
            : "the process has too many open files; raise its limit (ulimit -Hn, LimitNOFILE=)"
    }
}
