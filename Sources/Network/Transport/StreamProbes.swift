/// Numbers the probes on one stream, and tells their echoes.
package struct StreamProbes {
    private let first: UInt64
    package private(set) var last: UInt64

    /// The numbers go on from those of the stream before, since keys for datagrams are confirmed by them.
    package init(after number: UInt64) {
        first = number &+ 1
        last = number
    }

    package mutating func next() -> UInt64 {
        last &+= 1
        return last
    }

    /// An echo of any probe shows that the peer reads. On a thin link, probes wait for seconds behind the data.
    package func provesLiveness(echo number: UInt64) -> Bool { last &- number <= last &- first }
}
