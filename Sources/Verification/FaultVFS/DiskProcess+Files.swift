/// Access to whole files by name, for a process that does not keep them open.
extension DiskProcess {
    /// The file's size. Nil if there is no such file.
    package func byteCount(of path: String) throws(DiskError) -> Int? {
        try inspect { (state) in state.names.names[path].flatMap { state.file($0)?.contents.count } }
    }

    /// Reads `count` bytes, or fewer at the end of the file.
    package func read(_ path: String, at offset: Int, count: Int) throws(DiskError) -> [UInt8] {
        let file = try file(path)
        return try perform(.read, .other, path, byteCount: count) { (state) in
            guard let contents = state.file(file)?.contents, offset < contents.count else { return [] }
            return Array(contents[offset..<min(contents.count, offset + count)])
        }
    }

    /// Writes the bytes, and creates the file if it does not exist.
    package func write(_ bytes: [UInt8], to path: String, at offset: Int) throws(DiskError) {
        try perform(.write, .other, path, byteCount: bytes.count) { (state) throws(DiskError) in
            let file = try state.open(path, kind: .other, creates: true)
            try bytes.span.withUnsafeBytes { (bytes) throws(DiskError) in try state.write(bytes, at: offset, to: file) }
        }
    }

    package func empty(_ path: String) throws(DiskError) {
        let file = try file(path)
        try perform(.truncate, .other, path) { (state) in state.truncate(file, to: 0) }
    }

    package func sync(_ path: String) throws(DiskError) {
        try sync(try file(path), .other, path)
    }

    func file(_ path: String) throws(DiskError) -> FileID {
        try inspect { (state) throws(DiskError) in
            guard let file = state.names.names[path] else { throw .missing }
            return file
        }
    }
}
