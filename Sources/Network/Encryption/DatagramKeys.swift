import Crypto
import Foundation
package import NIOCore

/// The format of an encrypted datagram: magic "DCRX", sender u16, key number u32, counter u64, the encrypted frame, tag (16 bytes). Numbers
/// are little-endian. AES-GCM authenticates all of it. The nonce is the counter, which never repeats for a key.
package enum SealedDatagram {
    package static let magic: UInt32 = 0x5852_4344
    static let headerByteCount = 18
    package static let overheadBytes = headerByteCount + 16

    package static func isSealed(_ datagram: ByteBuffer) -> Bool {
        datagram.getInteger(at: datagram.readerIndex, endianness: .little, as: UInt32.self) == magic
    }

    /// The node that the datagram claims to come from.
    package static func sender(of datagram: ByteBuffer) -> UInt16? {
        datagram.getInteger(at: datagram.readerIndex + 4, endianness: .little)
    }

    fileprivate static func nonce(_ counter: UInt64) throws -> AES.GCM.Nonce {
        try AES.GCM.Nonce(data: [0, 0, 0, 0] + withUnsafeBytes(of: counter.littleEndian) { Array($0) })
    }
}

/// A datagram key, as a node sends it to a peer over their encrypted stream.
package struct DatagramKey: Hashable, Sendable {
    package let number: UInt32
    package let bytes: [UInt8]

    package init(number: UInt32, bytes: [UInt8]) {
        self.number = number
        self.bytes = bytes
    }
}

/// Encrypts datagrams for one peer. A new key is used only once the peer is known to have it.
package struct DatagramSealer {
    private struct Key {
        let number: UInt32
        let key: SymmetricKey
        var counter: UInt64 = 0
    }

    private static let lifetime = TimeAmount.hours(1)

    private let sender: UInt16
    private var currentKey: Key?
    /// The new key that the peer has not confirmed yet, and the number of the probe whose echo will confirm it.
    private var unconfirmed: (key: Key, probe: UInt64)?
    private var renewedAt = NIODeadline.distantPast

    package init(sender: UInt16) { self.sender = sender }

    package var isReady: Bool { currentKey != nil }

    package func needsKey(at now: NIODeadline) -> Bool { unconfirmed == nil && now - renewedAt > Self.lifetime }

    /// Creates a key to send to the peer before `probe`. The peer's echo of that probe confirms that it has the key.
    package mutating func makeKey(before probe: UInt64, at now: NIODeadline) -> DatagramKey {
        let key = SymmetricKey(size: .bits256)
        // Key numbers start at random, so that a peer does not confuse this key with one from before this node restarted.
        let number = (unconfirmed?.key.number ?? currentKey?.number ?? .random(in: 0...UInt32.max)) &+ 1
        unconfirmed = (Key(number: number, key: key), probe)
        renewedAt = now
        return DatagramKey(number: number, bytes: key.withUnsafeBytes { Array($0) })
    }

    package mutating func recordEcho(_ probe: UInt64) {
        // The echo of this or any later probe confirms the key. Probe numbers may wrap around.
        guard let unconfirmed, probe &- unconfirmed.probe < 1 << 32 else { return }
        currentKey = unconfirmed.key
        self.unconfirmed = nil
    }

    /// Encrypts a frame. Returns nil if there is no confirmed key yet.
    package mutating func seal(_ frame: ByteBuffer) -> ByteBuffer? {
        guard var key = currentKey else { return nil }
        key.counter += 1
        currentKey = key
        var datagram = ByteBuffer()
        datagram.reserveCapacity(frame.readableBytes + SealedDatagram.overheadBytes)
        datagram.writeMultipleIntegers(SealedDatagram.magic, sender, key.number, key.counter, endianness: .little)
        let header = Array(datagram.readableBytesView)
        let sealed = frame.withUnsafeReadableBytes { bytes in
            try? AES.GCM.seal(bytes, using: key.key, nonce: SealedDatagram.nonce(key.counter), authenticating: header)
        }
        guard let sealed else { return nil }
        datagram.writeBytes(sealed.ciphertext)
        datagram.writeBytes(sealed.tag)
        return datagram
    }
}

/// Decrypts the datagrams of one peer, and refuses replays.
package struct DatagramOpener {
    package enum Refusal: Error {
        /// The datagram's key is unknown: it was meant for an earlier process, or belongs to another sender.
        case unknownKey
        /// The datagram was altered in transit, or its sender lacks the key.
        case forged
        /// The datagram was received before, or is too old to tell.
        case replayed
    }

    private struct Key {
        let number: UInt32
        let key: SymmetricKey
        var replayWindow = ReplayWindow()
    }

    /// The peer's last two keys. During a key renewal, datagrams with the previous key are still in flight.
    private var keys: [Key] = []

    package init() {}

    package mutating func addKey(_ key: DatagramKey) {
        keys = keys.suffix(1) + [Key(number: key.number, key: SymmetricKey(data: key.bytes))]
    }

    package mutating func open(_ datagram: ByteBuffer) throws(Refusal) -> ByteBuffer {
        var rest = datagram
        guard let header = rest.readBytes(length: SealedDatagram.headerByteCount), rest.readableBytes >= 16,
            let (number, counter) = datagram.getMultipleIntegers(at: datagram.readerIndex + 6)
        else { throw .forged }
        guard let place = keys.firstIndex(where: { $0.number == number }) else { throw .unknownKey }
        guard keys[place].replayWindow.isNew(counter) else { throw .replayed }
        let key = keys[place].key
        let frame = rest.withUnsafeReadableBytes { bytes -> Data? in
            let text = bytes.dropLast(16)
            let tag = bytes.suffix(16)
            guard let nonce = try? SealedDatagram.nonce(counter), let box = try? AES.GCM.SealedBox(nonce: nonce, ciphertext: text, tag: tag)
            else { return nil }
            return try? AES.GCM.open(box, using: key, authenticating: header)
        }
        guard let frame else { throw .forged }
        keys[place].replayWindow.insert(counter)
        return ByteBuffer(bytes: frame)
    }
}

extension ByteBuffer {
    fileprivate func getMultipleIntegers(at index: Int) -> (UInt32, UInt64)? {
        guard let number = getInteger(at: index, endianness: .little, as: UInt32.self),
            let counter = getInteger(at: index + 4, endianness: .little, as: UInt64.self)
        else { return nil }
        return (number, counter)
    }
}

/// A sliding window for replay detection. It tracks at least the newest 960 counters exactly, and treats all older ones as received.
struct ReplayWindow {
    private static let wordCount: UInt64 = 16

    /// A ring buffer of bit masks. Each has one bit for each of 64 counters.
    private var bitMasks = [UInt64](repeating: 0, count: Int(wordCount))
    private var highestWord: UInt64 = 0

    func isNew(_ counter: UInt64) -> Bool {
        let word = counter / 64
        if word > highestWord { return true }
        guard highestWord - word < Self.wordCount else { return false }
        return bitMasks[Int(word % Self.wordCount)] >> (counter % 64) & 1 == 0
    }

    mutating func insert(_ counter: UInt64) {
        let word = counter / 64
        if word > highestWord {
            for fresh in 0..<min(word - highestWord, Self.wordCount) { bitMasks[Int((word - fresh) % Self.wordCount)] = 0 }
            highestWord = word
        }
        if highestWord - word < Self.wordCount { bitMasks[Int(word % Self.wordCount)] |= 1 << (counter % 64) }
    }
}
