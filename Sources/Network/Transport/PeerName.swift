import DecreeSharding
import DecreeSockets
import NIOCore
import Synchronization

/// A peer's host name, and the addresses that it resolves to. The name is resolved again for each connection attempt, off the event loop
/// and one lookup at a time. If that is slow or fails, the last known addresses are used.
final class PeerName {
    let address: Address
    private let isLiteral: Bool
    private let lookupTimeout: TimeAmount
    private let eventLoop: any EventLoop
    private let lookUp: NameLookup.Function
    /// Empty until the first look-up has succeeded.
    private(set) var known: [SocketAddress]
    private var waiting: (([SocketAddress]) -> Void)?
    private var timer: Scheduled<Void>?
    private var current: Lookup?

    /// Shared with the thread that looks up the name. The event loop may be gone before that thread has an answer.
    private final class Lookup: Sendable {
        let isWanted = Mutex(true)
    }

    init(_ address: Address, lookupTimeout: TimeAmount, eventLoop: any EventLoop, lookUp: @escaping NameLookup.Function) {
        self.address = address
        self.lookupTimeout = lookupTimeout
        self.eventLoop = eventLoop
        self.lookUp = lookUp
        let literal = NameLookup.literal(address)
        isLiteral = literal != nil
        known = literal.map { [$0] } ?? []
    }

    /// Calls `then` once, with an empty list if the name has never had an address. This replaces an earlier call that is not answered yet.
    func addresses(_ then: @escaping ([SocketAddress]) -> Void) {
        guard !isLiteral else { return then(known) }
        waiting = then
        if current == nil { start() }
        timer?.cancel()
        timer = known.isEmpty ? nil : eventLoop.assumeIsolated().scheduleTask(in: lookupTimeout) { [weak self] in self?.answer() }
    }

    func stop() {
        current?.isWanted.withLock { $0 = false }
        timer?.cancel()
        waiting = nil
    }

    private func start() {
        let lookup = Lookup()
        current = lookup
        let this = NIOLoopBound(self, eventLoop: eventLoop)
        let eventLoop = eventLoop
        NameLookup.start(address, by: lookUp) { result in
            lookup.isWanted.withLock { isWanted in
                guard isWanted else { return }
                eventLoop.execute { this.value.found((try? result.get()) ?? []) }
            }
        }
    }

    private func found(_ addresses: [SocketAddress]) {
        current = nil
        if !addresses.isEmpty { known = addresses }
        answer()
    }

    private func answer() {
        timer?.cancel()
        timer = nil
        let then = waiting
        waiting = nil
        then?(known)
    }
}
