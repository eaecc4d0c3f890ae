import DecreeHashing
package import Foundation

/// The SQL that reverts a table to the schema of release 0.5.0.
package let tableOfRelease5 =
    "ALTER TABLE state DROP COLUMN machine_hash; DELETE FROM migrations WHERE number > 20; PRAGMA user_version = 20"

/// Changes a file in place, as a faulty disk would. Another process writes it, because closing it here would release SQLite's locks.
package func editFile(_ path: String, _ change: (inout Data) throws -> Void) throws {
    var bytes = try fileContents(path)
    try change(&bytes)
    try bytes.write(to: URL(fileURLWithPath: path + ".edited"))
    try run("/bin/dd", ["if=\(path).edited", "of=\(path)", "bs=1M", "conv=notrunc"])
    truncate(path, bytes.count)
    unlink(path + ".edited")
}

package func fileContents(_ path: String) throws -> Data {
    defer { unlink(path + ".read") }
    try run("/bin/cp", [path, path + ".read"])
    return try Data(contentsOf: URL(fileURLWithPath: path + ".read"))
}

/// Changes the last bit of each `text` in the pages of indexes.
package func flipInIndex(_ text: String, of path: String) throws {
    try editFile(path) { bytes in
        for start in stride(from: 0, to: bytes.count, by: 4096) where bytes[start] == 2 || bytes[start] == 10 {
            for range in bytes[start..<start + 4096].ranges(of: Data(text.utf8)) { bytes[range.upperBound - 1] ^= 1 }
        }
    }
}

/// Writes checksums that match a closed table's current pages, as if bad memory had changed those before they were written. Release 0.6.0
/// wrote a base record of kind 2 for a table that it had not checked yet.
package func blessPages(of path: String, baseKind: UInt32 = 1) throws {
    let bytes = try fileContents(path)
    let checksums = (0..<bytes.count / 4096).map { index in
        bytes[index * 4096..<(index + 1) * 4096].withUnsafeBytes { PageChecksum.of($0, page: index + 1) }
    }
    let record = ([baseKind, UInt32(checksums.count), UInt32(checksums.count)] + checksums).withUnsafeBytes(Array.init)
    try Data(record + withUnsafeBytes(of: Checksum.of(record), Array.init)).write(to: URL(fileURLWithPath: path + "-sums"))
}
