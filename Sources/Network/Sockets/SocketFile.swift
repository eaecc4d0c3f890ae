package import DecreeSharding
import Glibc
import NIOCore

/// The file of a Unix socket that this process has bound.
package struct SocketFile: Sendable {
    package struct Problem: Error, CustomStringConvertible {
        package let description: String
    }

    /// The bound socket. The caller listens on it, and closes it.
    package let descriptor: Int32
    private let path: String
    /// Nil for an inherited socket, whose file belongs to the service manager.
    private let inode: UInt?

    /// Binds the socket, replacing a stale file of an earlier process. No client can connect before the caller listens, and by then the
    /// file has its mode.
    package init(binding socket: UnixSocket) throws(Problem) {
        if let text = Self.problem(at: socket.path) { throw Problem(description: text) }
        path = socket.path
        if let inherited = InheritedSockets.descriptor(forPath: path) {
            (descriptor, inode) = (InheritedSockets.duplicate(inherited), nil)
            guard descriptor >= 0 else { throw Problem(description: SocketListeners.reason(errno)) }
            return
        }
        unlink(socket.path)
        descriptor = Self.makeSocket()
        let code = Self.withSocketAddress(descriptor, socket.path) { bind($0, $1, $2) }
        guard code == 0, chmod(socket.path, socket.mode) == 0 else {
            let reason = SocketListeners.reason(code == 0 ? errno : code)
            if code == 0 { unlink(socket.path) }
            close(descriptor)
            throw Problem(description: reason)
        }
        inode = Self.status(socket.path)?.st_ino
    }

    /// Deletes the socket's file, unless another process has replaced it. The descriptor must still be open, or the inode may be reused.
    package func remove() {
        if let inode, Self.status(path)?.st_ino == inode { unlink(path) }
    }

    /// Why this process could not listen at the absolute `path`. Nil if it could. Changes nothing.
    package static func problem(at path: String) -> String? {
        guard InheritedSockets.descriptor(forPath: path) == nil else { return nil }
        let folder = String(path.dropLast(path.reversed().prefix { $0 != "/" }.count))
        guard access(folder, W_OK | X_OK) == 0 else {
            let reason = SocketListeners.reason(errno)
            return "\(folder): \(reason); user \(getuid()) has to be able to write into that directory"
        }
        guard let status = status(path) else { return nil }
        guard status.st_mode & S_IFMT == S_IFSOCK else { return "a file that is no socket is in the way: move it, or choose another path" }
        let descriptor = makeSocket()
        defer { close(descriptor) }
        switch withSocketAddress(descriptor, path, { connect($0, $1, $2) }) {
        case ECONNREFUSED, ENOENT: return nil
        case 0, EAGAIN: return "another process listens there: stop it, or choose another path"
        case let code: return "\(SocketListeners.reason(code)): remove the file if no process uses it"
        }
    }

    private static func makeSocket() -> Int32 {
        Glibc.socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue), 0)
    }

    /// Calls `body` with the socket address of `path`. Returns 0, or the `errno` value.
    private static func withSocketAddress(_ descriptor: Int32, _ path: String, _ body: (Int32, UnsafePointer<sockaddr>, socklen_t) -> Int32)
        -> Int32
    {
        guard descriptor >= 0 else { return errno }
        guard let address = try? SocketAddress(unixDomainSocketPath: path) else { return ENAMETOOLONG }
        return address.withSockAddr { body(descriptor, $0, socklen_t($1)) == 0 ? 0 : errno }
    }

    private static func status(_ path: String) -> stat? {
        var status = stat()
        return lstat(path, &status) == 0 ? status : nil
    }
}
