import DecreeRandomness

/// The proportion of reads and writes in a load.
package struct Mix: Hashable, Sendable, CustomStringConvertible {
    package let description: String
    let readPercent: Double
    /// Whether each write is a read-modify-write: it first reads the key and then writes it.
    let isReadModifyWrite: Bool

    package static let set = Mix("set", readPercent: 0)
    package static let get = Mix("get", readPercent: 100)
    static let mostlyReads = Mix("ycsb-b", readPercent: 95)

    private static let named = [
        set, get, Mix("ycsb-a", readPercent: 50), mostlyReads, Mix("ycsb-c", readPercent: 100),
        Mix("ycsb-f", readPercent: 50, isReadModifyWrite: true),
    ]

    private init(_ name: String, readPercent: Double, isReadModifyWrite: Bool = false) {
        description = name
        self.readPercent = readPercent
        self.isReadModifyWrite = isReadModifyWrite
    }

    package init(_ text: String) throws(BenchFailure) {
        if let mix = Self.named.first(where: { $0.description == text }) {
            self = mix
        } else if let percent = Double(text), (0...100).contains(percent) {
            self.init("\(text) % reads", readPercent: percent)
        } else {
            let names = Self.named.map(\.description).joined(separator: ", ")
            throw .usage("'\(text)' is not a mix: use one of \(names), or a percentage of reads")
        }
    }

    func draw(_ random: inout SplitMix64) -> OperationKind {
        if readPercent == 100 || (readPercent > 0 && random.fraction() * 100 < readPercent) { return .read }
        return isReadModifyWrite ? .readModifyWrite : .write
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
