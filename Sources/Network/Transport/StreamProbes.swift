/// Numbers the probes on one stream, and recognizes their echoes.
package struct StreamProbes {
    private let firstNumber: UInt64
    package private(set) var lastNumber: UInt64

    /// Continues the numbering after `number`, the previous stream's last probe. Numbers must not repeat, since echoes also confirm
    /// datagram keys.
    package init(after number: UInt64) {
        firstNumber = number &+ 1
        lastNumber = number
    }

    package mutating func next() -> UInt64 {
        lastNumber &+= 1
        return lastNumber
    }

    /// Whether an echo answers any probe of this stream. Even an old probe's echo shows that the peer is reading: on a slow link, probes
    /// wait for seconds behind data.
    package func provesLiveness(echo number: UInt64) -> Bool { lastNumber &- number <= lastNumber &- firstNumber }
}
