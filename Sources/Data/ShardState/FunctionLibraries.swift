import DecreeCommands
package import DecreeRows

/// A library of Lua functions that clients call by name, with the source that defines them.
package struct FunctionLibrary: Hashable, Sendable {
    package struct Function: Hashable, Sendable {
        package let name: [UInt8]
        /// Whether the function declares that it writes nothing.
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

/// A change to a shard's libraries. All shards of a cluster have the same libraries.
package enum LibraryChange: Hashable, Sendable {
    case load([FunctionLibrary], Policy)
    case delete(name: [UInt8])

    /// What happens to existing libraries.
    package enum Policy: UInt8, Hashable, Sendable {
        /// Existing libraries stay, and loading a library with an existing name is an error.
        case append
        /// A library with the same name is replaced.
        case replace
        /// All existing libraries are deleted.
        case flush
    }
}

/// The function libraries of a shard. This is replicated state, stored alongside the rows.
package struct FunctionLibraries: Hashable, Sendable {
    /// The libraries, sorted by name.
    package private(set) var all: [FunctionLibrary]
    /// The lowercased names of all functions, so that a load need not scan the other libraries.
    private var functionNames: Set<String>

    package init(_ all: [FunctionLibrary] = []) {
        self.all = all.sorted { $0.name.precedes($1.name) }
        functionNames = Set(all.flatMap(\.lowercasedFunctionNames))
    }

    /// Applies the change atomically. Function names must be unique across all libraries, ignoring case, since clients may call them in any
    /// case.
    mutating func apply(_ change: LibraryChange) -> Outcome {
        switch change {
        case .delete(let name):
            guard let index = index(of: name) else { return .failed(.noLibrary) }
            functionNames.subtract(all.remove(at: index).lowercasedFunctionNames)
        case .load(let libraries, let policy):
            let replaced = policy == .flush ? Array(all.indices) : libraries.compactMap { index(of: $0.name) }
            let areNamesUnique = Set(libraries.map(\.name)).count == libraries.count
            guard areNamesUnique, policy != .append || replaced.isEmpty else { return .failed(.libraryExists) }
            let freed = Set(replaced.flatMap { all[$0].lowercasedFunctionNames })
            let added = libraries.flatMap(\.lowercasedFunctionNames)
            let isAnyTaken = added.contains { functionNames.contains($0) && !freed.contains($0) }
            guard Set(added).count == added.count, !isAnyTaken else { return .failed(.functionExists) }
            functionNames.subtract(freed)
            functionNames.formUnion(added)
            for index in replaced.sorted(by: >) { all.remove(at: index) }
            for library in libraries { all.insert(library, at: firstIndex(notBelow: library.name)) }
        }
        return .done
    }

    private func index(of name: Bytes) -> Int? {
        let index = firstIndex(notBelow: name)
        return index < all.count && all[index].name == name ? index : nil
    }

    private func firstIndex(notBelow name: Bytes) -> Int { all.partitioningIndex { !$0.name.precedes(name) } }
}

extension FunctionLibrary {
    fileprivate var lowercasedFunctionNames: [String] { functions.map { String(decoding: $0.name, as: UTF8.self).lowercased() } }
}

/// The byte form: name, source, count of functions, and for each its name, `isReadOnly` u8, and its optional description.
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
