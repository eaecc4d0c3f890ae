import DecreeRandomness

/// The proportion of reads and writes in a load.
package struct Mix: Hashable, Sendable, CustomStringConvertible {
    package let description: String
    /// The percentage of operations that are reads.
    let reads: Double
    /// Whether each write is a read-modify-write: it first reads the key and then writes it.
    let modifies: Bool

    package static let set = Mix("set", reads: 0)
    package static let get = Mix("get", reads: 100)
    static let mostlyReads = Mix("ycsb-b", reads: 95)

    private static let named = [
        set, get, Mix("ycsb-a", reads: 50), mostlyReads, Mix("ycsb-c", reads: 100), Mix("ycsb-f", reads: 50, modifies: true),
    ]

    private init(_ name: String, reads: Double, modifies: Bool = false) {
        description = name
        self.reads = reads
        self.modifies = modifies
    }

    package init(_ text: String) throws(BenchFailure) {
        if let mix = Self.named.first(where: { $0.description == text }) {
            self = mix
        } else if let percent = Double(text), (0...100).contains(percent) {
            self.init("\(text) % reads", reads: percent)
        } else {
            let names = Self.named.map(\.description).joined(separator: ", ")
            throw .usage("'\(text)' is not a mix: use one of \(names), or a percentage of reads")
        }
    }

    func draw(_ random: inout SplitMix64) -> OperationKind {
        if reads == 100 || (reads > 0 && random.fraction() * 100 < reads) { return .read }
        return modifies ? .readModifyWrite : .write
    }
}

package enum OperationKind: Int, CaseIterable, Sendable, Codable {
    case write
    case read
    case readModifyWrite

    package var name: String {
        switch self {
        case .write: "write"
        case .read: "read"
        case .readModifyWrite: "read-modify-write"
        }
    }
}
