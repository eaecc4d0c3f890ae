import DecreeHashing
import DecreeRESP
import DecreeRows

/// Builds and parses the subkeys of hash fields and of set or sorted set members. They sort by the member's hash, so a scan cursor is a
/// number, and a random member can be found without counting.
package enum MemberSubkey {
    package static var tag: UInt8 { 1 }
    static let all = ElementRange(under: [tag])
    private static let nameOffset: Int = 9

    static func of(_ member: Bytes) -> Bytes { Bytes(tag: tag, ordered: Checksum.of(member), member) }
    static func from(_ hash: UInt64) -> Bytes { Bytes(tag: tag, ordered: hash) }
    static func member(_ subkey: Bytes) -> Bytes { subkey.withUnsafeBytes { Bytes(member(inPlace: $0)) } }
    static func member(inPlace subkey: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: subkey[min(nameOffset, subkey.count)...])
    }
    static func memberLength(_ subkey: Bytes) -> Int { subkey.count - nameOffset }
    static func integer(_ subkey: Bytes) -> Int64? { subkey.withUnsafeBytes { Int64(digits: member(inPlace: $0)) } }
    static func isMember(_ subkey: Bytes) -> Bool { subkey.first == tag }
    static func hash(at subkey: Bytes) -> UInt64 { subkey.bigEndianNumber(at: 1) }
}

extension ReadableRows {
    /// Returns each member's value, or nil for a name that is not a member.
    func memberValues(_ members: [Bytes], of key: Key, _ kind: Collection.Kind, budget: AnswerBudget = .unlimited) throws -> [Bytes?] {
        guard let collection = try collection(of: key, kind) else { return members.map { _ in nil } }
        let due = try expiredFields(of: collection)
        var budget = budget
        var reads = CommandReadCache<Bytes, Bytes>()
        return try members.map { member in
            let subkey = MemberSubkey.of(member)
            guard !due.contains(subkey) else { return nil }
            let value = try reads.value(of: subkey, byteCount: \.count) { try element(subkey, of: collection) }
            try budget.spend(value?.count ?? 0)
            return value
        }
    }

    /// Returns a member's element, even if it is an expired field.
    func member(_ name: Bytes, of collection: Collection) throws -> Element? {
        try elementWithSubkey(MemberSubkey.of(name), of: collection)
    }

    /// Returns the element at `index` within the range. It reads all elements before that one.
    func element(atIndex index: UInt64, in range: ElementRange, of collection: Collection, expected: Int = ElementPages.firstPageSize)
        throws
        -> Element?
    {
        var rest = index
        var found = Element?.none
        try forEachElement(in: range, of: collection, expected: expected) {
            if rest == 0 { found = $0 } else { rest -= 1 }
            return found == nil
        }
        return found
    }

    /// Returns up to `limit` elements; `limit` must be at least 1. Unlike `elements`, it reads them in pages.
    func allElements(in range: ElementRange, of collection: Collection, limit: Int = .max) throws -> [Element] {
        var all: [Element] = []
        try forEachElement(in: range, of: collection) {
            all.append($0)
            return all.count < limit
        }
        return all
    }
}

extension CommandRequest {
    /// Parses the `[LIMIT limit]` that ends `SINTERCARD` and `ZINTERCARD`. 0 means no limit.
    func cardinalityLimit(at index: Int) throws(RequestError) -> Int64 {
        guard index < count else { return 0 }
        guard index + 2 == count, isWord(index, "LIMIT") else { throw .syntax }
        return try integer(index + 1, from: 0, else: "ERR LIMIT can't be negative")
    }
}
