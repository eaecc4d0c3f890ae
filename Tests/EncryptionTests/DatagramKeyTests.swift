import DecreeEncryption
import DecreeRandomness
import NIOCore
import Testing

@Suite struct DatagramKeyTests {
    private func pair() -> (DatagramSealer, DatagramOpener) {
        var (sealer, opener) = (DatagramSealer(sender: 3), DatagramOpener())
        opener.addKey(sealer.makeKey(before: 7, at: .now()))
        sealer.recordEcho(7)
        return (sealer, opener)
    }

    private func seal(_ sealer: inout DatagramSealer, _ frame: ByteBuffer) throws -> ByteBuffer {
        let datagram = sealer.seal(frame)
        return try #require(datagram)
    }

    private func expect(_ opener: inout DatagramOpener, _ datagram: ByteBuffer, _ frame: ByteBuffer) throws {
        let opened = try opener.open(datagram)
        #expect(opened == frame)
    }

    /// Expects the datagram to be refused for this reason, or for any reason if it is nil.
    private func refuse(_ opener: inout DatagramOpener, _ datagram: ByteBuffer, _ reason: DatagramOpener.Refusal?) {
        do throws(DatagramOpener.Refusal) {
            _ = try opener.open(datagram)
            Issue.record("it was accepted")
        } catch { if let reason { #expect(error == reason) } }
    }

    @Test func sealedFrameOpensOnceAndReplayIsRefused() throws {
        var (sealer, opener) = pair()
        for text in ["", "frame", String(repeating: "x", count: 1_400)] {
            let frame = ByteBuffer(string: text)
            let datagram = try seal(&sealer, frame)
            #expect(datagram.readableBytes == frame.readableBytes + SealedDatagram.overheadBytes)
            #expect(SealedDatagram.isSealed(datagram) && SealedDatagram.sender(of: datagram) == 3)
            try expect(&opener, datagram, frame)
            refuse(&opener, datagram, .replayed)
        }
    }

    @Test func tamperedDatagramIsRefused() throws {
        var (sealer, opener) = pair()
        let datagram = try seal(&sealer, ByteBuffer(string: "frame"))
        for index in 6..<datagram.readableBytes {
            var changed = datagram
            changed.setInteger(try #require(datagram.getInteger(at: index, as: UInt8.self)) ^ 1, at: index)
            refuse(&opener, changed, nil)
        }
        refuse(&opener, datagram.getSlice(at: 0, length: 20) ?? datagram, .forged)
        try expect(&opener, datagram, ByteBuffer(string: "frame"))
    }

    /// Datagrams may be reordered. Each is accepted once, whatever the order, if it is not much older than the newest.
    @Test func reorderedDatagramsAreEachAcceptedOnce() throws {
        var (sealer, opener) = pair()
        var random = SplitMix64(seed: 5)
        let datagrams = try (0..<5_000).map { _ in try seal(&sealer, ByteBuffer()) }
        var waiting = Array(datagrams.indices)
        var (highest, taken) = (0, 0)
        while !waiting.isEmpty {
            // One of the oldest 900 that are left.
            let place = Int(random.next() % UInt64(min(900, waiting.count)))
            let index = waiting.remove(at: place)
            if index + 900 > highest {
                _ = try opener.open(datagrams[index])
                taken += 1
            } else {
                _ = try? opener.open(datagrams[index])
            }
            refuse(&opener, datagrams[index], .replayed)
            highest = max(highest, index)
        }
        #expect(taken > 3_000)
    }

    @Test func keyIsUsedOnlyAfterPeerConfirmsIt() throws {
        var (sealer, opener) = (DatagramSealer(sender: 1), DatagramOpener())
        #expect(!sealer.isReady)
        let first = sealer.makeKey(before: 100, at: .now())
        sealer.recordEcho(99)
        #expect(!sealer.isReady)
        sealer.recordEcho(101)
        let early = try seal(&sealer, ByteBuffer(string: "early"))
        refuse(&opener, early, .unknownKey)
        opener.addKey(first)
        let second = sealer.makeKey(before: 102, at: .now())
        opener.addKey(second)
        // The earlier key is used until the peer confirms the next, and its datagrams may arrive after that.
        let between = try seal(&sealer, ByteBuffer(string: "between"))
        sealer.recordEcho(102)
        let late = try seal(&sealer, ByteBuffer(string: "late"))
        try expect(&opener, late, ByteBuffer(string: "late"))
        try expect(&opener, between, ByteBuffer(string: "between"))
        try expect(&opener, early, ByteBuffer(string: "early"))
    }
}
