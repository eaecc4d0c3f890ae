/// An attempt to become leader.
struct Candidacy: Hashable, Sendable {
    enum Phase: Hashable, Sendable {
        /// Pre-vote: nothing durable yet.
        case preVoting(granted: [Life])
        /// `durable` is nil until the ballot's write is synced. Only then does the candidate send `prepare`.
        case preparing(durable: DurableClaim?)
    }

    let ballot: Ballot
    var phase: Phase
    /// The ballot whose leader released its lease in favour of this candidate.
    let released: Ballot?
    /// When the candidacy began, or when a replica that it still waits for last sent something.
    var heardAt: Instant
    /// When the candidacy began, or when the last part of a promise or of a fetch arrived.
    var progressAt: Instant
    var askedAt: Instant
    let settings: Settings
    var promises: [Promised] = []

    /// One acceptor's promise, as far as its parts have come.
    struct Promised: Hashable, Sendable {
        let life: Life
        let parts: UInt16
        var chosenUpTo: Slot
        var received: [UInt16] = []
        var entries: [SlottedEntry] = []
        /// When to ask again for the missing parts, unless another part arrives first.
        var asksAt: Instant
        var timeout: TimeSpan

        var isWhole: Bool { received.count == Int(parts) }

        /// How many parts have arrived from the first one on, without a gap.
        var receivedFirst: UInt16 { (0..<parts).first { !received.contains($0) } ?? parts }
    }

    /// When the candidate gives up, because no answer or no part has arrived for too long. While its own ballot is being written, a new
    /// one would only wait behind that.
    var endsAt: Instant {
        if case .preparing(nil) = phase { return progressAt + settings.transferTimeout }
        return min(heardAt + settings.candidacyTimeout, progressAt + settings.transferTimeout)
    }

    var deadline: Instant { min(endsAt, askedAt + settings.heartbeatInterval * 2) }

    /// Returns false where the part is not new.
    mutating func take(_ message: Promise, from life: Life, at now: Instant) -> Bool {
        // Short parts travel by datagram. A missing one was lost, so the candidate need not wait before it asks again. An empty part
        // announces long ones.
        let isLong = message.entries.isEmpty || message.entries.reduce(0) { $0 + $1.entry.byteCount } > settings.promptBytesMax
        var timeout = isLong ? settings.partTimeout : .zero
        // An acceptor whose chosen index has moved between two answers starts its promise anew. Parts of the two must not be mixed.
        if let index = promises.firstIndex(where: { $0.life == life }) {
            timeout = max(timeout, promises[index].timeout)
            promises[index].timeout = timeout
            if promises[index].parts == message.parts, promises[index].chosenUpTo == message.chosenUpTo {
                guard !promises[index].received.contains(message.part) else { return false }
                promises[index].received.append(message.part)
                promises[index].entries.append(contentsOf: message.entries)
                promises[index].asksAt = now + timeout
                return true
            }
            guard !promises[index].isWhole else { return false }
            promises.remove(at: index)
        }
        promises.append(
            Promised(
                life: life, parts: message.parts, chosenUpTo: message.chosenUpTo, received: [message.part], entries: message.entries,
                asksAt: now + timeout, timeout: timeout))
        return true
    }
}
