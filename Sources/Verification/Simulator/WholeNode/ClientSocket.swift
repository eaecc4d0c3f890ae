import DecreeHashing
import DecreePaxos
import DecreeRESP
import DecreeVirtualWorld
import NIOCore
import NIOEmbedded

/// The bytes between a client and the gateway of one process. The client is in the node's datacenter.
final class ClientSocket {
    private unowned let simulation: Simulation
    private weak var process: NodeProcess?
    private weak var channel: EmbeddedChannel?
    private let onEvent: () -> Void
    private var reader = ReplyReader()
    private(set) var isOpen = true
    /// The replies that have arrived, and that the client has not consumed yet.
    var replies: [Reply] = []
    /// The gateway's timers matter only while this holds.
    var awaitsReplies = false

    private static let delay = TimeSpan(nanoseconds: 60_000)
    /// As many bytes as the production server reads at a time.
    private static let chunkBytesMax = 4096

    /// `onEvent` is called after bytes have come, and once the connection has ended.
    init(to process: NodeProcess, onEvent: @escaping () -> Void) {
        simulation = process.simulation
        self.process = process
        self.onEvent = onEvent
        simulation.after(Self.delay) { [self] in
            guard let process = self.process, !process.isOver else { return nodeClosed() }
            process.perform { [self, unowned process] in channel = process.front.accept(self) }
        }
    }

    /// Sends the bytes to the gateway, in chunks with random boundaries.
    func send(_ bytes: [UInt8], _ random: inout SeededRandom) {
        var start = 0
        while start < bytes.count {
            let count = random.isTrue(perMille: 100) ? 1 + random.below(min(bytes.count, Self.chunkBytesMax)) : Self.chunkBytesMax
            let chunk = ByteBuffer(bytes: bytes[start..<min(start + count, bytes.count)])
            atNode { _ = try? $0.writeInbound(chunk) }
            start += count
        }
    }

    func close() {
        isOpen = false
        atNode { $0.close(promise: nil) }
    }

    /// Whether the process has ended. It may have done so before it accepted the connection.
    var isOrphaned: Bool { process?.isOver ?? true }

    func nodeWrote(_ bytes: ByteBuffer) {
        guard !isOrphaned else { return }
        bytes.withUnsafeReadableBytes { simulation.mix(Checksum.of($0)) }
        simulation.after(Self.delay) { [self] in
            guard isOpen else { return }
            bytes.withUnsafeReadableBytes { reader.append($0) }
            do throws(MalformedReply) {
                while let reply = try reader.next() { replies.append(reply) }
            } catch {
                simulation.fail("replies: a client can't read '\(error.start)'")
            }
            onEvent()
        }
    }

    func nodeClosed() {
        simulation.after(Self.delay) { [self] in
            isOpen = false
            onEvent()
        }
    }

    private func atNode(_ body: @escaping (EmbeddedChannel) -> Void) {
        simulation.after(Self.delay) { [self] in
            process?.perform { [self] in if let channel, channel.isActive { body(channel) } }
        }
    }
}
