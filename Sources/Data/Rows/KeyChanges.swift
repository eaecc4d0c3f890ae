/// What an applied command changed. It is used to notify clients.
package struct KeyChanges: Hashable, Sendable {
    package let changes: [KeyChange]
    /// Whether all keys were deleted. If so, `changes` has only the changes after that.
    package let isFlushed: Bool
    /// The changed elements. They are used only on this node, and are not encoded.
    package let elements: [ElementChange]
    package let cause: Cause

    /// The command that made the changes. It is ignored by equality and hashing, and is not encoded.
    package struct Cause: Hashable, Sendable {
        package let command: (any Hashable & Sendable)?

        package init(_ command: (any Hashable & Sendable)? = nil) { self.command = command }

        package static func == (left: Cause, right: Cause) -> Bool { true }
        package func hash(into hasher: inout Hasher) {}
    }

    package init(_ changes: [KeyChange] = [], isFlushed: Bool = false, elements: [ElementChange] = [], cause: Cause = Cause()) {
        self.cause = cause
        self.changes = changes
        self.isFlushed = isFlushed
        self.elements = elements
    }
}

package struct KeyChange: Hashable, Sendable {
    package let key: [UInt8]
    /// What happened to the key, oldest first.
    package let events: [KeyEvent]

    package init(key: [UInt8], events: [KeyEvent]) {
        self.key = key
        self.events = events
    }
}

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
    /// The letter of the event's class, by which clients select events.
    package let letter: Character

    package init(_ name: String, _ letter: Character) {
        self.name = name
        self.letter = letter
    }

    package static let new = KeyEvent("new", "n")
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
/// - `isFlushed` u8, then the count of keys
/// - for each key: its length and bytes, then the count of events
/// - for each event: its letter u8 and its name
extension KeyChanges: ByteForm {
    package var byteCount: Int { 32 * changes.count + 8 }

    package func write(to writer: inout ByteWriter) {
        writer.write(flag: isFlushed)
        writer.write(list: changes) { writer, change in
            writer.write(counted: change.key)
            writer.write(list: change.events) { writer, event in
                writer.write(event.letter.asciiValue ?? 0)
                writer.write(counted: [UInt8](event.name.utf8))
            }
        }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        let isFlushed = try reader.readFlag("a flag")
        let changes = try reader.readList { (reader) throws(CodingError) in
            KeyChange(key: try reader.readCounted(), events: try reader.readList(Self.event))
        }
        self.init(changes, isFlushed: isFlushed)
    }

    private static func event(from reader: inout ByteReader) throws(CodingError) -> KeyEvent {
        let letter = try reader.read(UInt8.self)
        guard let name = String(validating: try reader.readCounted(), as: UTF8.self), letter < 0x80 else { throw .malformed("an event") }
        return KeyEvent(name, Character(UnicodeScalar(letter)))
    }
}
