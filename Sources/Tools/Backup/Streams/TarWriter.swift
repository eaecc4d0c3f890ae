// Several modules include the header of `stat`, and the compiler may assign its fields to this one.
import CDispatch
import CoreFoundation
package import DecreeClusterFile
import Foundation

/// Writes a plain backup as a tar archive.
package enum TarWriter {
    package static func pack(_ directory: String, into stream: StandardStream) throws(ExitFailure) {
        let names = try mapToExitFailure { try FileManager.default.contentsOfDirectory(atPath: directory).sorted() }
        if names.contains(SavedUsers.name), try !SavedUsers(in: directory).names.isEmpty { stream.restrictPermissions(to: 0o700) }
        // The manifest comes last, so that a truncated stream does not unpack to something that looks like a backup.
        for name in names.filter({ $0 != BackupManifest.name }) + [BackupManifest.name] {
            let path = "\(directory)/\(name)"
            var status = stat()
            guard stat(path, &status) == 0 else { throw OutputFile.failure("look at", path) }
            let header = TarHeader(file: name, byteCount: UInt64(status.st_size))
            try stream.write(header.fileBlock(mode: UInt64(status.st_mode & 0o777), modifiedAt: UInt64(clamping: status.st_mtim.tv_sec)))
            try stream.write(fileAt: path)
            try stream.write(Array(repeating: 0, count: header.paddingBytes))
        }
        try stream.write(Array(repeating: 0, count: 2 * TarHeader.blockBytes))
        try stream.finish()
    }
}
