import DecreeHashing
import DecreeRows
import DecreeShardState

/// Encodes and decodes the payload of `FUNCTION DUMP` and `FUNCTION RESTORE`. It consists of the magic bytes `DF1`, the number of
/// libraries, each library with its length, and the SHA-1 of all that.
enum LibraryDump {
    private static let magic = Array("DF1".utf8)

    static func encode(_ libraries: [FunctionLibrary]) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(raw: magic)
        writer.write(list: libraries.map(\.bytes))
        return writer.bytes + SHA1.hash(writer.bytes)
    }

    static func decode(_ bytes: [UInt8]) -> [FunctionLibrary]? {
        guard bytes.count > magic.count + 20, bytes.starts(with: magic), SHA1.hash(Array(bytes.dropLast(20))) == Array(bytes.suffix(20))
        else {
            return nil
        }
        return try? ByteReader.reading(Array(bytes[magic.count..<bytes.count - 20])) { (reader) throws(CodingError) in
            try reader.readList { (reader) throws(CodingError) in try FunctionLibrary(bytes: reader.readCounted()) }
        }
    }
}
