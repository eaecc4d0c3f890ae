import DecreeRESP
package import DecreeRows

/// The subkeys that store field TTLs. A hash has one element per field, holding its value. A field with a TTL has two more: one holds its
/// expiry time, and one indexes it by that time. The earliest time is stored in the hash's `details`, so the leader finds expired fields in
/// the same way as expired keys (see `RowContent.row`).
package enum FieldExpiry {
    private static let timeTag: UInt8 = 2
    private static let indexTag: UInt8 = 3
    static let all = ElementRange(under: [indexTag])
    static let times = ElementRange(under: [timeTag])

    /// Whether writing this element may give a field a TTL. Elements of other collection types can be false positives.
    package static func mayStartTTL(with value: Bytes, at subkey: Bytes) -> Bool { value.isEmpty && subkey.first == indexTag }

    /// Returns the subkey that holds a field's expiry time. `field` is the field's own subkey.
    static func subkey(of field: Bytes) -> Bytes { [timeTag] + field.dropFirst() }
    static func indexSubkey(_ time: UInt64, _ field: Bytes) -> Bytes { [indexTag] + Bytes(ordered: time) + field.dropFirst() }
    static func field(atTimeSubkey subkey: Bytes) -> Bytes { [1] + subkey.dropFirst() }
    static func field(atIndexSubkey subkey: Bytes) -> Bytes { [1] + subkey.dropFirst(9) }
    static func time(atIndexSubkey subkey: Bytes) -> UInt64 { subkey.bigEndianNumber(at: 1) }
    static func expired(by time: UInt64) -> ElementRange { ElementRange(from: all.lower, to: indexSubkey(time &+ 1, [])) }
}

extension ReadableRows {
    /// The subkeys of fields that have expired and are not removed yet.
    func expiredFields(of hash: Collection) throws -> Set<Bytes> {
        guard hash.kind == .hash, let first = hash.details.first, first <= time else { return [] }
        return Set(try allElements(in: FieldExpiry.expired(by: time), of: hash).lazy.map { FieldExpiry.field(atIndexSubkey: $0.subkey) })
    }

    /// Returns how many of the key's fields have expired at `time`, up to `limit`. Returns 0 if the key is not a hash.
    package func expiredFieldCount(of key: Key, at time: UInt64, limit: Int) throws -> Int {
        guard try state(of: key)?.kind == .hash, let hash = try collection(of: key), hasExpiryPassed(hash.details.first, at: time) else {
            return 0
        }
        return try elements(in: FieldExpiry.expired(by: time), of: hash, limit: limit).count
    }

    /// Returns the expiry time of the field with this subkey, or nil if it has no TTL.
    func expiry(ofFieldAt field: Bytes, of hash: Collection) throws -> UInt64? {
        try element(FieldExpiry.subkey(of: field), of: hash)?.bigEndianNumber()
    }

    /// Returns the earliest field expiry as a one-element array, ready for the hash's `details`. Empty if no field has a TTL.
    func earliestExpiry(of hash: Collection) throws -> [UInt64] {
        try elements(in: FieldExpiry.all, of: hash, limit: 1).map { FieldExpiry.time(atIndexSubkey: $0.subkey) }
    }

    package func hasFields(of hash: Collection, expiringAfter start: UInt64, through end: UInt64) throws -> Bool {
        let range = ElementRange(from: FieldExpiry.expired(by: start).upper, to: FieldExpiry.expired(by: end).upper)
        return try !hash.details.isEmpty && !elements(in: range, of: hash, limit: 1).isEmpty
    }
}

extension Rows {
    /// Removes a hash's expired fields. The key must be a hash, or not exist.
    package mutating func removeExpiredFields(of key: Key, slot: UInt64) throws {
        try openExistingHash(key)?.writeHeader(in: &self, slot: slot)
    }

    package func hasExpiredFields(of key: Key, moreThan count: Int) throws -> Bool {
        guard case .collection(let hash)? = try found(at: key, reading: 0)?.content, hash.kind == .hash else { return false }
        return try hasExpiryPassed(hash.details.first, at: time)
            && elements(in: FieldExpiry.expired(by: time), of: hash, limit: count + 1).count > count
    }

    /// Removes some expired fields and returns false, until the rest can be removed within one step; then it returns true. It always leaves
    /// one field, so that the key keeps its row.
    package mutating func drainExpiredFields(of key: Key, _ progress: inout WriteProgress, slot: UInt64) throws -> Bool {
        guard var hash = try OpenCollection(existing: key, .hash, in: self), hasExpiryPassed(hash.header.details.first, at: time) else {
            return true
        }
        let limit = min(progress.affordableCount(OpenCollection.fieldExpiryWork), Int(clamping: hash.header.count))
        let due = try elements(in: FieldExpiry.expired(by: time), of: hash.header, limit: limit + 1)
        progress.workLeft -= due.count * OpenCollection.fieldExpiryWork
        guard due.count > limit else { return true }
        for entry in due.dropLast() {
            let subkey = FieldExpiry.field(atIndexSubkey: entry.subkey)
            if let field = try elementWithSubkey(subkey, of: hash.header) { try hash.expireField(field, in: &self) }
        }
        try hash.writeHeader(in: &self, slot: slot)
        return false
    }

    /// Opens or creates a hash, and removes its expired fields, as every change to a hash must do first.
    mutating func openHash(_ key: Key) throws -> OpenCollection {
        var hash = try OpenCollection(key, .hash, in: self)
        try removeExpiredFields(of: &hash)
        return hash
    }

    mutating func openExistingHash(_ key: Key) throws -> OpenCollection? {
        guard var hash = try OpenCollection(existing: key, .hash, in: self) else { return nil }
        try removeExpiredFields(of: &hash)
        return hash
    }

    private mutating func removeExpiredFields(of hash: inout OpenCollection) throws {
        guard !hash.header.details.isEmpty else { return }
        for field in try expiredFields(of: hash.header).sorted(by: { $0.precedes($1) }) {
            if let due = try elementWithSubkey(field, of: hash.header) { try hash.expireField(due, in: &self) }
        }
    }
}

extension OpenCollection {
    static let fieldExpiryWork: Int = 4 * (Work.lookUp + Work.write)

    /// Writes a field, which keeps its TTL. `old` is its current value, or nil for a new field.
    mutating func putField(_ value: Bytes, at field: Bytes, insteadOf old: Bytes?, in rows: inout some Rows, _ context: OperationContext)
        throws
    {
        if old == nil { try registerNewMember(at: field, in: rows, context) }
        try put(value, at: field, insteadOf: old, in: &rows)
    }

    /// Sets a field's expiry time. Nil removes its TTL.
    mutating func setExpiry(_ time: UInt64?, ofFieldAt field: Bytes, in rows: inout some Rows) throws {
        guard time != nil || !header.details.isEmpty else { return }
        let subkey = FieldExpiry.subkey(of: field)
        let old = header.details.isEmpty ? nil : try rows.element(subkey, of: header)
        guard old != nil || time != nil else { return }
        if let old {
            try remove(Element(subkey: subkey, value: old), from: &rows)
            try remove(Element(subkey: FieldExpiry.indexSubkey(old.bigEndianNumber(), field), value: []), from: &rows)
        }
        if let time {
            try put(Bytes(ordered: time), at: subkey, insteadOf: nil, in: &rows)
            try put([], at: FieldExpiry.indexSubkey(time, field), insteadOf: nil, in: &rows)
            header.details = [min(header.details.first ?? time, time)]
        }
        hasChangedFieldTTLs = true
    }

    /// Sets a field's TTL, or removes the field if that time has already passed.
    mutating func setTimeToLive(_ timeToLive: TimeToLive, of field: Element, in rows: inout some Rows) throws {
        switch timeToLive.expiry(at: rows.time) {
        case .at(let time)?: try setExpiry(time, ofFieldAt: field.subkey, in: &rows)
        case .never?: try setExpiry(nil, ofFieldAt: field.subkey, in: &rows)
        case .unchanged?: break
        case nil: try expireField(field, in: &rows)
        }
    }

    fileprivate mutating func expireField(_ field: Element, in rows: inout some Rows) throws {
        try removeField(field, from: &rows)
        rows.recordRemovals(expired: ExpiredCounts(fields: 1))
    }

    mutating func removeField(_ field: Element, from rows: inout some Rows) throws {
        try setExpiry(nil, ofFieldAt: field.subkey, in: &rows)
        try removeFromOrder(field.subkey, in: rows)
        try remove(field, from: &rows)
        // Do not let the count go below 0. Release 0.2.0 could log the expiry of fields in a hash that was only partly transferred, so that
        // its count is too low. The next transfer replaces that hash.
        header.count -= min(header.count, 1)
    }
}

extension CommandRequest {
    /// Parses the key, and the `FIELDS count field …` that ends a request. With values, `count` is the number of pairs.
    func keyAndFields(at index: Int, withValues: Bool = false) throws(RequestError) -> (key: Key, fields: [Bytes]) {
        guard index + 1 < count, isWord(index, "FIELDS") else {
            throw RequestError("ERR Mandatory argument FIELDS is missing or not at the right position")
        }
        guard let fieldCount = arguments.integer(index + 1), 1...Int64(count) ~= fieldCount else {
            throw RequestError("ERR Number of fields must be a positive integer")
        }
        guard Int(fieldCount) * (withValues ? 2 : 1) == count - index - 2 else {
            throw RequestError("ERR The `numfields` parameter must match the number of arguments")
        }
        return (try key(1), try values(from: index + 2))
    }
}
