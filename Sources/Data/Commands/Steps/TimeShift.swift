package import DecreeRows

/// Moves all stored times back by the same span, in steps: the expiry of keys and fields, and the activity times of stream consumers.
/// Stream IDs are unchanged, since clients hold them. Keys keep their versions.
package struct TimeShift {
    private let milliseconds: UInt64

    private static let pageSize: Int = 256

    package init(milliseconds: UInt64) { self.milliseconds = milliseconds }

    /// Runs one step, and returns true after the last row. `progress.count` is the id of the last finished row, and `progress.cursor` is
    /// the position within the next one.
    package func proceed(_ progress: inout WriteProgress, on rows: inout some Rows) throws -> Bool {
        let now = rows.time
        // Expired rows must be shifted too, or they would reappear afterwards.
        rows.clearTime()
        defer { rows.advance(to: now) }
        while case let page = try rows.keys(after: UInt64(progress.count), limit: Self.pageSize), !page.isEmpty {
            for row in page {
                guard progress.workLeft > 0, try shiftKey(row.key, &progress, on: &rows) else { return false }
                progress.count = Int(clamping: row.id)
            }
        }
        return true
    }

    /// Returns the shifted time, at least 1. A time of 0 means "never", and stays 0.
    private func shiftedBack(_ time: UInt64) -> UInt64 { time == 0 ? 0 : max(time.saturatingMinus(milliseconds), 1) }

    /// Shifts one key's times. Returns false if the key needs another step. The key's own expiry is shifted in the last step.
    private func shiftKey(_ key: Key, _ progress: inout WriteProgress, on rows: inout some Rows) throws -> Bool {
        progress.workLeft -= Work.lookUp
        guard let state = try rows.state(of: key) else { return true }
        let expiry: Expiry = state.expiresAt.map { .at(shiftedBack($0)) } ?? .never
        guard let kind = state.kind, var open = try OpenCollection(existing: key, kind, in: rows) else {
            guard expiry != .never, let value = try rows.value(of: key) else { return true }
            progress.workLeft -= Work.write + Work.ofBytes(value.count)
            try rows.put(key, value, expiry: expiry, slot: state.modifiedSlot)
            return true
        }
        var isDone = true
        if kind == .hash, !open.header.details.isEmpty { isDone = try shiftFields(of: &open, &progress, on: &rows) }
        if kind == .stream { isDone = try shiftGroups(of: &open, &progress, on: &rows) }
        if isDone, expiry != .never { open.markChanged() }
        progress.workLeft -= Work.write
        try open.writeHeader(in: &rows, expiry: isDone ? expiry : .unchanged, slot: state.modifiedSlot)
        return isDone
    }

    private func shiftFields(of hash: inout OpenCollection, _ progress: inout WriteProgress, on rows: inout some Rows) throws -> Bool {
        let (times, isLast) = try progress.page(of: FieldExpiry.times, hash.header, in: rows, work: OpenCollection.fieldExpiryWork)
        for time in times {
            try hash.setExpiry(
                shiftedBack(time.value.bigEndianNumber()), ofFieldAt: FieldExpiry.field(atTimeSubkey: time.subkey), in: &rows)
        }
        return isLast
    }

    private func shiftGroups(of stream: inout OpenCollection, _ progress: inout WriteProgress, on rows: inout some Rows) throws -> Bool {
        let (elements, isLast) = try progress.page(of: StreamSubkey.consumersAndDeliveries, stream.header, in: rows, work: Work.write)
        for element in elements { try stream.put(shiftedValue(element), at: element.subkey, insteadOf: element.value, in: &rows) }
        return isLast
    }

    private func shiftedValue(_ element: Element) -> Bytes {
        if StreamSubkey.isConsumer(element.subkey) {
            let old = StreamConsumer(bytes: element.value)
            return StreamConsumer(
                lastSeenAt: shiftedBack(old.lastSeenAt), lastActiveAt: shiftedBack(old.lastActiveAt), pendingCount: old.pendingCount
            ).bytes
        }
        var delivery = StreamDelivery(bytes: element.value)
        delivery.time = shiftedBack(delivery.time)
        return delivery.bytes
    }
}
