/// One file: what readers see, what is certain to survive a loss of power, and the changes between the two.
struct SimulatedFile {
    enum Change {
        case write(offset: Int, bytes: [UInt8])
        case truncate(length: Int)

        var isTruncation: Bool { if case .truncate = self { true } else { false } }
    }

    /// A sector is written whole or not at all. The part that a write does not touch stays as it was (SQLite's *powersafe overwrite*).
    static let sectorSize = 512

    let kind: FileKind
    private(set) var contents: [UInt8] = []
    private var platter: [UInt8] = []
    /// The unsynced changes, in call order.
    private var pending: [Change] = []
    /// A failed sync may have left changes that are neither pending nor on the platter.
    private var mayHaveHoles = false

    init(kind: FileKind) { self.kind = kind }

    mutating func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        let copy = [UInt8](unsafeUninitializedCapacity: bytes.count) { (buffer, count) in
            UnsafeMutableRawBufferPointer(buffer).copyMemory(from: bytes)
            count = bytes.count
        }
        pending.append(.write(offset: offset, bytes: copy))
        Self.write(bytes, at: offset, to: &contents)
    }

    /// Returns the number of bytes read.
    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: Int) -> Int {
        guard offset < contents.count else { return 0 }
        let count = min(buffer.count, contents.count - offset)
        contents.withUnsafeBytes { buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[offset..<offset + count])) }
        return count
    }

    mutating func truncate(to length: Int) {
        pending.append(.truncate(length: length))
        Self.resize(&contents, to: length)
    }

    mutating func sync() {
        for change in pending { Self.apply(change, to: &platter) }
        pending = []
    }

    /// Simulates a failed sync: some pending changes reach the platter, and the rest never will. None stays pending.
    mutating func loseSync(using random: inout some RandomNumberGenerator) {
        settle(using: &random)
        pending = []
        mayHaveHoles = true
    }

    mutating func isSynced() -> Bool {
        // A failed sync may also have lost a truncation, which loses none of the contents.
        if mayHaveHoles, platter.starts(with: contents) { mayHaveHoles = false }
        if mayHaveHoles { return false }
        return pending.isEmpty || pending.allSatisfy(\.isTruncation) && platter.starts(with: contents)
    }

    /// The power fails. Each change since the last sync is on the platter or not, at random.
    mutating func crash(using random: inout some RandomNumberGenerator) {
        settle(using: &random)
        pending = []
        contents = platter
        mayHaveHoles = false
    }

    mutating func flip(bit: Int, ofByte offset: Int) {
        let mask = UInt8(1) << UInt8(bit)
        if offset < contents.count { contents[offset] ^= mask }
        if offset < platter.count { platter[offset] ^= mask }
    }

    /// Keeps each change, drops it, or tears it into sectors. The changes are applied in their order, so each sector ends up with some
    /// version of itself. A change may survive without those before it. This covers all that a disk's cache can do.
    private mutating func settle(using random: inout some RandomNumberGenerator) {
        // This includes the extremes: everything lost, and everything kept.
        let keptPercent = Int.random(in: 0...4, using: &random) * 25
        for change in pending {
            if Int.random(in: 0..<100, using: &random) < keptPercent {
                Self.apply(change, to: &platter)
            } else if keptPercent > 0, case .write(let offset, let bytes) = change, Bool.random(using: &random) {
                tear(bytes, at: offset, using: &random)
            }
        }
    }

    private mutating func tear(_ bytes: [UInt8], at offset: Int, using random: inout some RandomNumberGenerator) {
        var start = 0
        while start < bytes.count {
            let sectorEnd = ((offset + start) / Self.sectorSize + 1) * Self.sectorSize - offset
            let end = min(bytes.count, sectorEnd)
            if Bool.random(using: &random) {
                bytes[start..<end].withUnsafeBytes { Self.write($0, at: offset + start, to: &platter) }
            }
            start = end
        }
    }

    private static func apply(_ change: Change, to image: inout [UInt8]) {
        switch change {
        case .write(let offset, let bytes): bytes.withUnsafeBytes { write($0, at: offset, to: &image) }
        case .truncate(let length): resize(&image, to: length)
        }
    }

    private static func write(_ bytes: UnsafeRawBufferPointer, at offset: Int, to image: inout [UInt8]) {
        guard !bytes.isEmpty else { return }
        if image.count < offset + bytes.count { resize(&image, to: offset + bytes.count) }
        image.withUnsafeMutableBytes { UnsafeMutableRawBufferPointer(rebasing: $0[offset...]).copyMemory(from: bytes) }
    }

    /// A file that grows is filled with zeros.
    private static func resize(_ image: inout [UInt8], to length: Int) {
        if length < image.count { image.removeLast(image.count - length) }
        while image.count < length { image += zeros.prefix(length - image.count) }
    }

    /// Zeros to copy from. In a debug build this is many times as fast as a repeated element.
    private static let zeros = [UInt8](repeating: 0, count: 8192)
}
