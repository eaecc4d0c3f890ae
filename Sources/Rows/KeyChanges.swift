/// What an applied command has changed, for clients that want to be told.
package struct KeyChanges: Hashable, Sendable {
    package let changes: [KeyChange]
    /// All keys have been deleted. The changes are those since.
    package let isFlushed: Bool
    /// Only this node needs to know of them.
    package let elements: [ElementChange]

    package init(_ changes: [KeyChange] = [], isFlushed: Bool = false, elements: [ElementChange] = []) {
        self.changes = changes
        self.isFlushed = isFlushed
        self.elements = elements
    }
}

package struct KeyChange: Hashable, Sendable {
    package let key: [UInt8]
    /// What happened to the key, in its order.
    package let events: [KeyEvent]

    package init(key: [UInt8], events: [KeyEvent]) {
        self.key = key
        self.events = events
    }
}

/// An element that has been written or removed.
package struct ElementChange: Hashable, Sendable {
    package let collection: UInt64
    package let subkey: [UInt8]

    package init(collection: UInt64, subkey: [UInt8]) {
        self.collection = collection
        self.subkey = subkey
    }
}

/// An event of Redis's keyspace notifications.
package struct KeyEvent: Hashable, Sendable {
    package let name: String
    /// The letter by which clients choose the event.
    package let letter: Character

    package init(_ name: String, _ letter: Character) {
        self.name = name
        self.letter = letter
    }

    package static let new: KeyEvent = KeyEvent("new", "n")
    package static let del: KeyEvent = .generic("del")

    package static func generic(_ name: String) -> KeyEvent { KeyEvent(name, "g") }
    package static func string(_ name: String) -> KeyEvent { KeyEvent(name, "$") }
    package static func hash(_ name: String) -> KeyEvent { KeyEvent(name, "h") }
    package static func set(_ name: String) -> KeyEvent { KeyEvent(name, "s") }
    package static func sortedSet(_ name: String) -> KeyEvent { KeyEvent(name, "z") }
    package static func list(_ name: String) -> KeyEvent { KeyEvent(name, "l") }
    package static func stream(_ name: String) -> KeyEvent { KeyEvent(name, "t") }
}

/// The byte form in which one node tells another which keys have changed:
///
///     whether all keys were deleted before u8, count of keys; each: a count of bytes and the key, count of events, and each event's letter u8 and
///     name
extension KeyChanges {
    package var bytes: [UInt8] {
        var writer = ByteWriter(capacity: 32 * changes.count + 8)
        writer.write(isFlushed ? 1 as UInt8 : 0)
        writer.writeVarint(UInt64(changes.count))
        for change in changes {
            writer.write(counted: change.key)
            writer.writeVarint(UInt64(change.events.count))
            for event in change.events {
                writer.write(event.letter.asciiValue ?? 0)
                writer.write(counted: [UInt8](event.name.utf8))
            }
        }
        return writer.bytes
    }

    package init(bytes: [UInt8]) throws(CodingError) {
        self = try ByteReader.reading(bytes) { (reader) throws(CodingError) in
            let flag = try reader.read(UInt8.self)
            guard flag <= 1 else { throw .malformed("a flag") }
            var changes: [KeyChange] = []
            for _ in 0..<(try reader.readCount()) {
                let key = try reader.readCounted()
                var events: [KeyEvent] = []
                for _ in 0..<(try reader.readCount()) {
                    let letter = try reader.read(UInt8.self)
                    guard let name = String(validating: try reader.readCounted(), as: UTF8.self), letter < 0x80 else {
                        throw .malformed("an event")
                    }
                    events.append(KeyEvent(name, Character(UnicodeScalar(letter))))
                }
                changes.append(KeyChange(key: key, events: events))
            }
            return KeyChanges(changes, isFlushed: flag == 1)
        }
    }
}
