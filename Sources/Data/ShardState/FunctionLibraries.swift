import DecreeCommands
package import DecreeRows

/// Functions in Lua that clients call by name, as one source defines them.
package struct FunctionLibrary: Hashable, Sendable {
    package struct Function: Hashable, Sendable {
        package let name: [UInt8]
        /// The function says that it writes nothing.
        package let isReadOnly: Bool
        package let description: [UInt8]?

        package init(name: [UInt8], isReadOnly: Bool, description: [UInt8]?) {
            self.name = name
            self.isReadOnly = isReadOnly
            self.description = description
        }
    }

    package let name: [UInt8]
    package let source: [UInt8]
    package let functions: [Function]

    package init(name: [UInt8], source: [UInt8], functions: [Function]) {
        self.name = name
        self.source = source
        self.functions = functions
    }
}

/// A change of a shard's libraries. Every shard of a cluster has the same ones.
package enum LibraryChange: Hashable, Sendable {
    case load([FunctionLibrary], Policy)
    case delete(name: [UInt8])

    /// What happens to libraries that are there already.
    package enum Policy: UInt8, Hashable, Sendable {
        /// They stay, and one of the same name is an error.
        case append
        /// One of the same name is replaced.
        case replace
        /// All are deleted.
        case flush
    }
}

/// The libraries of a shard. They are replicated state beside its rows.
package struct FunctionLibraries: Hashable, Sendable {
    /// Ascending by name.
    package private(set) var all: [FunctionLibrary] = []

    package init(_ all: [FunctionLibrary] = []) { self.all = all.sorted { $0.name.lexicographicallyPrecedes($1.name) } }

    /// Changes all or nothing. The names of functions are unique over all libraries, whatever their letter case: clients call them in any.
    mutating func apply(_ change: LibraryChange) -> Outcome {
        switch change {
        case .delete(let name):
            guard let index = all.firstIndex(where: { $0.name == name }) else { return .failed(.noLibrary) }
            all.remove(at: index)
        case .load(let libraries, let policy):
            var kept = policy == .flush ? [] : all
            let names = Set(libraries.map(\.name))
            if policy == .replace { kept.removeAll { names.contains($0.name) } }
            guard names.count == libraries.count, kept.allSatisfy({ !names.contains($0.name) }) else { return .failed(.libraryExists) }
            let functions = (kept + libraries).flatMap(\.functions).map { String(decoding: $0.name, as: UTF8.self).lowercased() }
            guard Set(functions).count == functions.count else { return .failed(.functionExists) }
            self = FunctionLibraries(kept + libraries)
        }
        return .done
    }
}

/// The byte form of a library: name, source, count of functions, and for each its name, whether it only reads u8, and its optional description.
extension FunctionLibrary: ByteForm {
    package var byteCount: Int {
        functions.reduce(name.count + source.count + 10) { $0 + $1.name.count + ($1.description?.count ?? 0) + 6 }
    }

    package func write(to writer: inout ByteWriter) {
        writer.write(counted: name)
        writer.write(counted: source)
        writer.write(list: functions) { writer, function in
            writer.write(counted: function.name)
            writer.write(flag: function.isReadOnly)
            writer.write(optional: function.description)
        }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        let name = try reader.readCounted()
        let source = try reader.readCounted()
        let functions = try reader.readList { (reader) throws(CodingError) in
            let name = try reader.readCounted()
            let isReadOnly = try reader.readFlag("the flags of a function")
            return Function(name: name, isReadOnly: isReadOnly, description: try reader.readOptional())
        }
        self.init(name: name, source: source, functions: functions)
    }
}

/// The byte form: 0 u8 and a name to delete it; or 1 + policy u8, the count of libraries, and each.
extension LibraryChange {
    package var byteCount: Int {
        switch self {
        case .load(let libraries, _): libraries.reduce(6) { $0 + $1.byteCount }
        case .delete(let name): name.count + 4
        }
    }

    func write(to writer: inout ByteWriter) {
        switch self {
        case .delete(let name):
            writer.write(0 as UInt8)
            writer.write(counted: name)
        case .load(let libraries, let policy):
            writer.write(policy.rawValue + 1)
            writer.write(list: libraries) { $1.write(to: &$0) }
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        let number = try reader.read(UInt8.self)
        guard number > 0 else {
            self = .delete(name: try reader.readCounted())
            return
        }
        guard let policy = Policy(rawValue: number - 1) else { throw .malformed("a change of libraries") }
        self = .load(try reader.readList(FunctionLibrary.init(from:)), policy)
    }
}
