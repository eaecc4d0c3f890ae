import DecreeFuzzing
import DecreePaxos
import DecreeWire
import NIOCore
import Testing

@Suite struct FrameFuzzTests {
    /// Changed sections get a valid checksum, or the decoders would never see them.
    @Test func fuzzFrames() throws {
        try Fuzzer.run(.frames, rounds: 4) { fuzzer in
            let sender = FrameCodec(cluster: cluster(), node: one)
            let receiver = FrameCodec(cluster: cluster(), node: two)
            if fuzzer.isTrue(oneIn: 2) { try sender.recordHello(receiver.hello, from: two) }
            let version = sender.version(for: two)
            var maker = MessageMaker(seed: UInt64(fuzzer.number(0...1 << 40)), version: version)
            for section in maker.sections() {
                let valid = Array(sender.frame(of: [section]).readableBytesView)
                for _ in 0..<10 {
                    var frame = ByteBuffer()
                    if fuzzer.isTrue(oneIn: 10) {
                        frame.writeBytes(fuzzer.mutated(valid))
                    } else {
                        let open = sender.openFrame(to: two, in: &frame)
                        frame.writeBytes(Self.mutatedSection(Array(valid.dropFirst(FrameHeader.byteCount(of: version))), &fuzzer))
                        sender.closeFrame(open, in: &frame)
                    }
                    fuzzer.willTry(Array(frame.readableBytesView))
                    guard let sections = try? receiver.sections(in: frame) else { continue }
                    try fuzzer.require(try receiver.sections(in: sender.frame(of: sections)) == sections, "what is read can be written")
                }
            }
        }
    }

    /// Mutates a section's body, and sometimes its kind. The length field matches the new body.
    private static func mutatedSection(_ section: [UInt8], _ fuzzer: inout Fuzzer) -> [UInt8] {
        let body = fuzzer.mutated(Array(section.dropFirst(Section.headerByteCount)))
        let kind = fuzzer.isTrue(oneIn: 10) ? UInt8(fuzzer.number(0...110)) : section[0]
        let length = withUnsafeBytes(of: UInt32(body.count).littleEndian) { Array($0) }
        return [kind] + Array(section[1..<5]) + length + body
    }

    @Test func heartbeatWithOverflowingLeaseDurationIsRefused() {
        var maker = MessageMaker(seed: 1)
        let heartbeat = Heartbeat(
            ballot: maker.ballot(), ballotFirstSlot: .none, chosenUpTo: .none, sentAt: .zero, lease: TimeSpan(nanoseconds: 1 << 60),
            lastAcknowledged: maker.acknowledgement(), echoedProbe: nil)
        let envelope = Envelope(from: maker.identity(one), to: maker.identity(two), configuration: 1, message: .heartbeat(heartbeat))
        let frame = FrameCodec(cluster: cluster(), node: one).frame(of: [.envelope(envelope, ShardID(rawValue: 1))])
        #expect(throws: WireError.malformed("a lease of \(1 << 60) ns")) {
            try FrameCodec(cluster: cluster(), node: two).sections(in: frame)
        }
    }
}
