import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

@Suite struct FunctionLibraryTests {
    private func library(_ name: String, _ functions: String..., source: String = "source") -> FunctionLibrary {
        FunctionLibrary(
            name: bytes(name), source: bytes(source),
            functions: functions.map {
                FunctionLibrary.Function(name: bytes($0), isReadOnly: $0.hasPrefix("r"), description: bytes("about"))
            })
    }

    private func names(_ shard: Shard) throws -> [[UInt8]?] {
        guard case .values(let libraries) = try shard.table.answer(.libraries) else { return [] }
        return try libraries.map { try FunctionLibrary(bytes: $0 ?? []).name }
    }

    @Test func librariesAreLoadedReplacedAndDeleted() throws {
        var shard = try Shard()
        #expect(try shard.run(.changeLibraries(.load([library("b", "f"), library("a", "read")], .append))) == .done)
        #expect(try names(shard) == [bytes("a"), bytes("b")])
        #expect(try shard.run(.changeLibraries(.load([library("a", "g")], .append))) == .failed(.libraryExists))
        #expect(try shard.run(.changeLibraries(.load([library("c", "f")], .append))) == .failed(.functionExists))
        // Clients call functions in any letter case.
        #expect(try shard.run(.changeLibraries(.load([library("c", "F")], .append))) == .failed(.functionExists))
        #expect(try shard.run(.changeLibraries(.load([library("a", "f")], .replace))) == .failed(.functionExists))
        #expect(try shard.run(.changeLibraries(.load([library("a", "read", "g", source: "new")], .replace))) == .done)
        #expect(try shard.table.answer(.libraries) == .values([library("a", "read", "g", source: "new").bytes, library("b", "f").bytes]))
        #expect(try shard.run(.changeLibraries(.delete(name: bytes("c")))) == .failed(.noLibrary))
        #expect(try shard.run(.changeLibraries(.delete(name: bytes("a")))) == .done)
        #expect(try names(shard) == [bytes("b")])
        #expect(try shard.run(.changeLibraries(.load([library("x", "f")], .flush))) == .done)
        #expect(try names(shard) == [bytes("x")])
    }

    @Test func functionNameIsReusableAfterItsLibraryIsRemoved() throws {
        for removal in [LibraryChange.delete(name: bytes("a")), .load([library("a", "g")], .replace), .load([], .flush)] {
            var shard = try Shard()
            try shard.run(.changeLibraries(.load([library("a", "F")], .append)))
            try shard.run(.changeLibraries(removal))
            #expect(try shard.run(.changeLibraries(.load([library("b", "f")], .append))) == .done)
        }
    }

    /// `FLUSHALL` deletes only keys.
    @Test func librariesSurviveFlushAll() throws {
        var shard = try Shard()
        try shard.run(.changeLibraries(.load([library("a", "f")], .append)))
        try shard.run(.write(Flush()))
        #expect(try names(shard) == [bytes("a")])
    }
}
