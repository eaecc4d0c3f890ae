import KeyValue
import Replica
import Routing

/// Functions that are stored in the cluster.
extension CommandInterpreter {
    /// `FCALL function count key … argument …`
    func callFunction(_ arguments: Arguments) throws(RequestError) -> Action {
        let keys = try functionKeys(arguments)
        let request = (0..<arguments.count).map(arguments.copy)
        return .procedure(
            Procedure(
                requests: [request], database: client.database, replyVersion: UInt8(client.version.rawValue),
                keys: keys, user: client.restrictedName))
    }

    /// The keys of `FCALL`, as they are stored.
    func functionKeys(_ arguments: Arguments) throws(RequestError) -> [[UInt8]] {
        let count = try Script.Call(function: arguments).keys.count
        return try (3..<3 + count).map { (index) throws(RequestError) in try gateway.parser.key(arguments, index) }
    }

    /// `FUNCTION LOAD [REPLACE] source`
    func loadFunctions(_ arguments: Arguments) throws(RequestError) -> Action {
        for index in 2..<arguments.count - 1 where !arguments.isWord(index, "REPLACE") {
            throw RequestError("ERR Unknown option given: \(arguments.prefix(index))")
        }
        return .loadLibrary(arguments.copy(arguments.count - 1), replaces: arguments.count > 3)
    }

    /// `FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]`
    func listFunctions(_ arguments: Arguments) throws(RequestError) -> Action {
        var (pattern, withCode) = ([UInt8]?.none, false)
        var index = 2
        while index < arguments.count {
            if arguments.isWord(index, "WITHCODE"), !withCode {
                withCode = true
            } else if arguments.isWord(index, "LIBRARYNAME"), pattern == nil {
                index += 1
                guard index < arguments.count else { throw RequestError("ERR library name argument was not given") }
                pattern = arguments.copy(index)
            } else {
                throw RequestError("ERR Unknown argument \(arguments.prefix(index))")
            }
            index += 1
        }
        return .query(.command(.query(.libraries)), .libraries(.list(pattern: pattern, withCode: withCode)))
    }

    /// `FUNCTION FLUSH [ASYNC | SYNC]`
    func deleteFunctions(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count == 2 || arguments.count == 3 && (arguments.isWord(2, "ASYNC") || arguments.isWord(2, "SYNC")) else {
            throw RequestError("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
        }
        return .mutation(.changeLibraries(.load([], .flush)), .ok)
    }

    /// `FUNCTION RESTORE payload [FLUSH | APPEND | REPLACE]`
    func restoreFunctions(_ arguments: Arguments) throws(RequestError) -> Action {
        var policy = LibraryChange.Policy.append
        if arguments.count > 3 {
            if arguments.isWord(3, "FLUSH") {
                policy = .flush
            } else if arguments.isWord(3, "REPLACE") {
                policy = .replace
            } else if !arguments.isWord(3, "APPEND") {
                throw RequestError("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
            }
        }
        guard let libraries = LibraryDump.libraries(arguments.copy(2)) else {
            throw RequestError("ERR DUMP payload version or checksum are wrong")
        }
        return .mutation(.changeLibraries(.load(libraries, policy)), .ok)
    }
}
