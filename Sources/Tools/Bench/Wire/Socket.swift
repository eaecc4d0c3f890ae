import Glibc

enum Socket {
    static var lastError: String { String(cString: strerror(errno)) }

    private static func set<Value: BitwiseCopyable>(_ option: Int32, to value: Value, on socket: Int32, level: Int32 = SOL_SOCKET) {
        _ = withUnsafeBytes(of: value) { setsockopt(socket, level, option, $0.baseAddress, socklen_t($0.count)) }
    }

    static func setNoDelay(_ socket: Int32) { set(TCP_NODELAY, to: Int32(1), on: socket, level: Int32(IPPROTO_TCP)) }

    /// A non-blocking socket that receives connections or datagrams on a port of this machine.
    static func bound(to port: Int, _ kind: __socket_type, host: String = "127.0.0.1") throws(BenchFailure) -> Int32 {
        let address = try Endpoint(host: host, port: port).resolved()
        let socket = Glibc.socket(AF_INET, Int32(kind.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue), 0)
        if kind == SOCK_STREAM { set(SO_REUSEADDR, to: Int32(1), on: socket) }
        set(SO_RCVBUF, to: Int32(4 << 20), on: socket)
        guard address.with({ bind(socket, $0, $1) }) == 0, kind == SOCK_DGRAM || listen(socket, 1024) == 0 else {
            defer { close(socket) }
            throw BenchFailure("port \(port) of \(host): \(lastError)")
        }
        return socket
    }
}
