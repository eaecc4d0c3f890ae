// This import looks unused, but the compiler may attribute the fields of `timespec` and `stat` to it: several modules include their header.
import CDispatch
import DecreeSharding
import Glibc

/// The service manager that started this process, such as systemd. It is notified of readiness and status (sd_notify(3)).
package struct ServiceManager: Hashable, Sendable {
    /// A path, or a name in Linux's abstract namespace with '@' in place of the leading zero byte.
    private let socketPath: String

    /// The manager that `NOTIFY_SOCKET` names, or nil if that variable is not set.
    static var ofThisProcess: ServiceManager? { getenv("NOTIFY_SOCKET").flatMap { ServiceManager(socketPath: String(cString: $0)) } }

    /// Nil if the path is not a valid socket name.
    init?(socketPath: String) {
        guard socketPath.hasPrefix("/") || socketPath.hasPrefix("@"), 2...Self.pathBytesMax ~= socketPath.utf8.count else { return nil }
        self.socketPath = socketPath
    }

    /// Reports readiness. Returns false if the message is not delivered, in which case the service manager may end this process.
    func notifyReady() -> Bool { send("READY=1", waits: true) }
    func notifyStopping() { _ = send("STOPPING=1\nSTATUS=hands leadership over, and answers what is under way", waits: true) }

    /// Sends one line of status. It is dropped if the send would block.
    func notifyStatus(_ status: String) { _ = send("STATUS=" + PrintableText.line(status.replacing("\n", with: " ")), waits: false) }

    private func send(_ message: String, waits: Bool) -> Bool {
        let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        var limit = timeval(tv_sec: Self.sendTimeoutSeconds, tv_usec: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: socketPath.utf8) }
        if socketPath.hasPrefix("@") { address.sun_path.0 = 0 }
        // Pass the exact length: in the abstract namespace, trailing zeros would be part of the name.
        let length = socklen_t(MemoryLayout<sa_family_t>.size + socketPath.utf8.count)
        let flags = Int32(MSG_NOSIGNAL) | (waits ? 0 : Int32(MSG_DONTWAIT))
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                sendto(descriptor, message, message.utf8.count, flags, $0, length) == message.utf8.count
            }
        }
    }

    private static let sendTimeoutSeconds = 10
    private static let pathBytesMax = MemoryLayout.size(ofValue: sockaddr_un().sun_path) - 1
}
