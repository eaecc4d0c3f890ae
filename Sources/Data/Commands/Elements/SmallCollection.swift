import DecreeRows

/// Limits and ordering for collections that Redis stores as a listpack or an intset. Redis guarantees no order for them, but applications
/// rely on the actual one.
///
/// The limits are Valkey's defaults. They decide what replicas store and answer, so they are part of the log format.
enum SmallCollection {
    static let intsetCountMax: Int = 512
    /// The most members that a small collection of any type can have.
    static let countMax: Int = 512
    /// The maximum length of a member or value in a collection that is still scanned in a single page.
    static let stringBytesMax: Int = 64
    /// The approximate number of bytes that a read may buffer in order to sort a collection.
    fileprivate static let sortBufferBytesMax: Int = 4 << 20

    static func countMax(of kind: Collection.Kind) -> Int { kind == .hash ? countMax : 128 }

    /// Returns the items' indexes in ascending numeric order, or nil unless all items are integers.
    static func ascendingIndexes<Item>(of items: [Item], _ integer: (Item) -> Int64?) -> [Int]? {
        var numbers: [Int64] = []
        for item in items {
            guard let number = integer(item) else { return nil }
            numbers.append(number)
        }
        return numbers.indices.sorted { numbers[$0] < numbers[$1] }
    }

    /// Calls `body` for each member in Redis's order, until it returns false. `members` must be all members, sorted by subkey.
    @inline(__always) fileprivate static func forEach(_ members: [Element], of collection: Collection, _ body: (Element) throws -> Bool)
        throws
    {
        guard let text = collection.order, !text.isEmpty else {
            for member in sorted(members, collection.kind) { if try !body(member) { return } }
            return
        }
        try withUnsafeTemporaryAllocation(of: Int16.self, capacity: members.count) { indexes in
            let isValid = MemberOrder(text: text).fill(indexes: indexes)
            for position in members.indices { if try !body(members[isValid ? Int(indexes[position]) : position]) { return } }
        }
    }

    private static func sorted(_ members: [Element], _ kind: Collection.Kind) -> [Element] {
        switch kind {
        case .set: return ascendingIndexes(of: members) { MemberSubkey.integer($0.subkey) }?.map { members[$0] } ?? members
        case .sortedSet:
            return members.sorted { one, other in
                let (left, right): (Double, Double) = (Score(bytes: one.value).number, Score(bytes: other.value).number)
                return left != right ? left < right : MemberSubkey.member(one.subkey).precedes(MemberSubkey.member(other.subkey))
            }
        case .hash, .list, .stream: return members
        }
    }
}

extension ReadableRows {
    /// Calls `body` for each hash field or set member, until it returns false. If `isOrdered` is false, a small collection is visited in
    /// hash order like a large one, as entries below feature level 4 require.
    @inline(__always) func forEachMember(of collection: Collection, isOrdered: Bool, _ body: (Element) throws -> Bool) throws {
        var pages = ElementPages(MemberSubkey.all, of: collection)
        var members = try pages.next(from: self)
        if isOrdered, collection.count <= SmallCollection.countMax, collection.order != nil || collection.kind == .set {
            while members.count < collection.count,
                members.reduce(0, { $0 + $1.subkey.count + $1.value.count }) <= SmallCollection.sortBufferBytesMax,
                case let page = try pages.next(from: self), !page.isEmpty
            {
                members += page
            }
            if members.count == collection.count { return try SmallCollection.forEach(members, of: collection, body) }
        }
        while !members.isEmpty {
            for member in members { if try !body(member) { return } }
            members = try pages.next(from: self)
        }
    }

    /// Returns all members in Redis's order, including expired fields. Nil if the collection is too large for Redis to scan in one page.
    func membersIfSmall(of collection: Collection, in context: OperationContext) throws -> [Element]? {
        let isShort = collection.count <= SmallCollection.countMax(of: collection.kind)
        guard context.isAtLeastLevel4, isShort || collection.kind == .set && collection.count <= SmallCollection.intsetCountMax else {
            return nil
        }
        var members: [Element] = []
        // Read only two members at first: values may be megabytes long, and one long value shows that the collection is not small.
        try forEachElement(in: MemberSubkey.all, of: collection, expected: 2) { member in
            guard max(MemberSubkey.memberLength(member.subkey), member.value.count) <= SmallCollection.stringBytesMax,
                isShort || MemberSubkey.integer(member.subkey) != nil
            else { return false }
            members.append(member)
            return members.count < collection.count
        }
        guard members.count == collection.count else { return nil }
        var ordered: [Element] = []
        try SmallCollection.forEach(members, of: collection) {
            ordered.append($0)
            return true
        }
        return ordered
    }
}
