package import DecreeRESP

/// A script's source, with its `#!` line parsed.
package struct Script {
    /// The source as passed to Lua. A `#!` line is emptied but keeps its line feed, so that line numbers stay correct.
    let body: [UInt8]
    /// Whether the first line has `flags=no-writes`.
    private(set) var isReadOnly = false

    init(_ source: [UInt8]) {
        body = source.starts(with: "#!".utf8) ? Array(source.drop { $0 != UInt8(ascii: "\n") }) : source
    }

    /// Parses a script, and validates its `#!lua` line, if it has one, as Redis does.
    init(checking source: [UInt8]) throws(RequestError) {
        self.init(source)
        guard body.count < source.count else { return }
        let words = String(decoding: source.prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self).split(whereSeparator: \.isWhitespace)
        guard words.first == "#!lua" else { throw RequestError("ERR Unexpected engine in script shebang: \(words.first ?? "#!")") }
        for word in words.dropFirst() {
            guard word.hasPrefix("flags=") else { throw RequestError("ERR Unknown lua shebang option: \(word)") }
            for flag in word.dropFirst(6).split(separator: ",") {
                switch flag {
                case "no-writes": isReadOnly = true
                // These flags lift restrictions that do not exist here.
                case "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys": break
                default: throw RequestError("ERR Unexpected flag in script shebang: \(flag)")
                }
            }
        }
    }

    /// Whether a request gives the script's source (`EVAL`) or its hash (`EVALSHA`).
    package enum Reference: Hashable, Sendable {
        case source(isReadOnly: Bool)
        case hash(isReadOnly: Bool)

        package var isReadOnly: Bool {
            switch self {
            case .source(let isReadOnly), .hash(let isReadOnly): isReadOnly
            }
        }
    }

    /// A parsed `EVAL source count key … argument …`. It is valid only as long as its `Arguments`.
    package struct Call {
        /// The source, its hash, or a function's name.
        package let name: UnsafeRawBufferPointer
        package let keyCount: Int
        let keysAndArguments: Arguments
        let isReadOnly: Bool

        package init(_ arguments: Arguments, _ reference: Reference) throws(RequestError) {
            try self.init(arguments, count: try arguments.number(at: 2), isReadOnly: reference.isReadOnly)
        }

        /// Parses `FCALL function count key … argument …`.
        package init(function arguments: Arguments) throws(RequestError) {
            guard let count = arguments.integer(2) else { throw RequestError("ERR Bad number of keys provided") }
            try self.init(arguments, count: count, isReadOnly: false)
        }

        private init(_ arguments: Arguments, count: Int64, isReadOnly: Bool) throws(RequestError) {
            guard count <= arguments.count - 3 else { throw RequestError("ERR Number of keys can't be greater than number of args") }
            guard count >= 0 else { throw RequestError("ERR Number of keys can't be negative") }
            name = arguments[1]
            keyCount = Int(count)
            keysAndArguments = arguments.dropFirst(3)
            self.isReadOnly = isReadOnly
        }
    }
}
