import DecreeCEpoll
import Glibc

/// Waits for events on many sockets, with epoll.
struct Poller: ~Copyable {
    private let descriptor: Int32
    private var events = [epoll_event](repeating: epoll_event(), count: 512)

    init() throws(BenchFailure) {
        descriptor = epoll_create1(Int32(EPOLL_CLOEXEC))
        guard descriptor >= 0 else { throw BenchFailure("epoll: \(Socket.lastError)") }
        _ = wait_precisely()
    }

    deinit {
        close(descriptor)
    }

    func add(_ socket: Int32, as index: Int, forWriting: Bool) { control(EPOLL_CTL_ADD, socket, index, forWriting) }
    func change(_ socket: Int32, as index: Int, forWriting: Bool) { control(EPOLL_CTL_MOD, socket, index, forWriting) }
    func remove(_ socket: Int32) { epoll_ctl(descriptor, EPOLL_CTL_DEL, socket, nil) }

    private func control(_ operation: Int32, _ socket: Int32, _ index: Int, _ forWriting: Bool) {
        let wanted = EPOLLIN.rawValue | (forWriting ? EPOLLOUT.rawValue : 0)
        var event = epoll_event(events: wanted, data: epoll_data_t(u64: UInt64(index)))
        epoll_ctl(descriptor, operation, socket, &event)
    }

    /// Returns the number of sockets that are ready.
    mutating func wait(nanoseconds: UInt64) -> Int {
        var time = timespec(tv_sec: Int(nanoseconds / Clock.second), tv_nsec: Int(nanoseconds % Clock.second))
        return max(0, Int(epoll_pwait2(descriptor, &events, Int32(events.count), &time, nil)))
    }

    func readyEvent(_ number: Int) -> (index: Int, canWrite: Bool) {
        let event = events[number]
        return (Int(event.data.u64), event.events & (EPOLLOUT.rawValue | EPOLLERR.rawValue | EPOLLHUP.rawValue) != 0)
    }
}
