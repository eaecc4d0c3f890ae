extension DiskProcess {
    /// A number that identifies the file, like an inode number: a later file of the same name has a different one. Nil if there is no such
    /// file.
    package func fileNumber(of path: String) -> UInt64? { (try? file(path)).map { UInt64($0) } }

    /// Nil if the disk has no limit.
    package var freeBytes: Int? { try? inspect { (state) in state.capacity.map { max(0, $0 - state.usedBytes) } } }

    /// Makes a file of this many bytes, or extends a shorter one.
    package func fill(_ path: String, byteCount: Int) throws(DiskError) {
        try perform(.write, .other, path, byteCount: byteCount) { (state) throws(DiskError) in
            let file = try state.open(path, kind: .other, creates: true)
            let present = state.file(file)?.contents.count ?? 0
            guard present < byteCount else { return }
            let zeros = [UInt8](repeating: 0, count: byteCount - present)
            try zeros.span.withUnsafeBytes { (bytes) throws(DiskError) in try state.write(bytes, at: present, to: file) }
        }
    }
}
