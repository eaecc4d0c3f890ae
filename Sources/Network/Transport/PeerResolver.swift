import DecreeSharding
import DecreeSockets
import NIOCore
import Synchronization

/// A peer's host name, and the addresses that it resolves to. The name is resolved again for each connection attempt, off the event loop
/// and one lookup at a time. If that is slow or fails, the last known addresses are used.
final class PeerResolver {
    let address: Address
    private let isLiteral: Bool
    private let lookupTimeout: TimeAmount
    private let eventLoop: any EventLoop
    private let lookUp: NameLookup.Function
    /// The addresses from the last successful lookup; empty before the first.
    private(set) var knownAddresses: [SocketAddress]
    private var pendingCallback: (([SocketAddress]) -> Void)?
    private var timeoutTimer: Scheduled<Void>?
    private var currentLookup: Lookup?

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
        knownAddresses = literal.map { [$0] } ?? []
    }

    /// Passes the peer's addresses to `then`, or an empty list if the name has never resolved. It replaces an unanswered earlier call.
    func addresses(_ then: @escaping ([SocketAddress]) -> Void) {
        guard !isLiteral else { return then(knownAddresses) }
        pendingCallback = then
        if currentLookup == nil { start() }
        timeoutTimer?.cancel()
        timeoutTimer =
            knownAddresses.isEmpty
            ? nil : eventLoop.assumeIsolated().scheduleTask(in: lookupTimeout) { [weak self] in self?.runPendingCallback() }
    }

    func stop() {
        currentLookup?.isWanted.withLock { $0 = false }
        timeoutTimer?.cancel()
        pendingCallback = nil
    }

    private func start() {
        let lookup = Lookup()
        currentLookup = lookup
        let this = NIOLoopBound(self, eventLoop: eventLoop)
        let eventLoop = eventLoop
        NameLookup.start(address, by: lookUp) { result in
            lookup.isWanted.withLock { isWanted in
                guard isWanted else { return }
                eventLoop.execute { this.value.finishLookup((try? result.get()) ?? []) }
            }
        }
    }

    private func finishLookup(_ addresses: [SocketAddress]) {
        currentLookup = nil
        if !addresses.isEmpty { knownAddresses = addresses }
        runPendingCallback()
    }

    private func runPendingCallback() {
        timeoutTimer?.cancel()
        timeoutTimer = nil
        let then = pendingCallback
        pendingCallback = nil
        then?(knownAddresses)
    }
}
