// Several modules include the header of `stat`, and the compiler may assign its fields to this one.
import CDispatch
import CoreFoundation
import DecreeClient
package import DecreeClusterFile
import Foundation

/// Standard input or output, for a command that was given `-` as a path.
package struct StandardStream {
    package static let path: String = "-"
    static let chunkBytes: Int = 256 << 10

    private let descriptor: Int32

    package init(descriptor: Int32) { self.descriptor = descriptor }

    static func input() throws(ExitFailure) -> StandardStream {
        guard isatty(STDIN_FILENO) == 0 else { throw .usage("standard input is a terminal: pipe the backup in, or add < backup.tar") }
        return StandardStream(descriptor: STDIN_FILENO)
    }

    /// Reserves standard output for data. From now on, everything that the process prints goes to standard error.
    static func reserveOutput() throws(ExitFailure) -> StandardStream {
        guard isatty(STDOUT_FILENO) == 0 else {
            throw .usage("standard output is a terminal: redirect it to a file or a pipe, and give docker, kubectl or ssh no -t")
        }
        guard !sharesFileWithMessages else { throw .usage("standard error goes into the stream, and would damage it: leave out 2>&1") }
        signal(SIGPIPE, SIG_IGN)
        StandardOutput.reserveForData()
        let stream = StandardStream(descriptor: STDOUT_FILENO)
        // A shell creates a redirection's file with its umask, which may let others read it.
        stream.restrictPermissions(to: 0o770)
        return stream
    }

    private static var sharesFileWithMessages: Bool {
        var output = stat()
        var messages = stat()
        guard fstat(STDOUT_FILENO, &output) == 0, fstat(STDERR_FILENO, &messages) == 0 else { return false }
        return output.st_mode & S_IFMT != S_IFCHR && output.st_dev == messages.st_dev && output.st_ino == messages.st_ino
    }

    /// Reads `count` bytes, or fewer at the end of the stream.
    package func read(_ count: Int) throws(ExitFailure) -> [UInt8] {
        var bytes: [UInt8] = Array(repeating: 0, count: count)
        var filled = 0
        while filled < count {
            let got = bytes.withUnsafeMutableBytes { Glibc.read(descriptor, $0.baseAddress?.advanced(by: filled), count - filled) }
            if got == 0 { break }
            if got > 0 { filled += got } else { try waitForInput() }
        }
        bytes.removeLast(count - filled)
        return bytes
    }

    package func write(_ bytes: [UInt8]) throws(ExitFailure) {
        guard !OutputFile.tryWrite(bytes, to: descriptor) else { return }
        guard errno == EPIPE else { throw OutputFile.failure("write", "the stream") }
        throw .inputOutput("the reader has closed the stream before its end: discard what it has got")
    }

    package func write(fileAt path: String) throws(ExitFailure) {
        guard let file = FileHandle(forReadingAtPath: path) else { throw OutputFile.failure("open", path) }
        try mapToExitFailure { while let chunk = try file.read(upToCount: Self.chunkBytes), !chunk.isEmpty { try write(Array(chunk)) } }
    }

    /// Removes all but these permissions from the output, if it is a file that this user owns.
    func restrictPermissions(to permissions: mode_t) {
        var status = stat()
        if fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG { fchmod(descriptor, status.st_mode & permissions) }
    }

    /// Syncs the output, if it is a file. For a pipe or a socket, `fsync` fails with `EINVAL`.
    package func finish() throws(ExitFailure) {
        guard fsync(descriptor) == 0 || errno == EINVAL else { throw OutputFile.failure("sync", "the stream") }
    }

    /// Handles a failed read: waits for input after `EAGAIN` or `EINTR`. Another process may have made the descriptor non-blocking.
    private func waitForInput() throws(ExitFailure) {
        guard errno == EAGAIN || errno == EINTR else { throw OutputFile.failure("read", "the stream") }
        var request = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        _ = poll(&request, 1, -1)
    }
}
