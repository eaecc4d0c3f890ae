import DecreeCSQLite

/// A prepared statement, which is finalized at the end of its lifetime. Parameters count from 1 and columns from 0, as in SQLite.
package struct Statement: ~Copyable {
    private let pointer: OpaquePointer
    /// The database's path, for error messages.
    package let path: String

    private static var sqliteTransient: sqlite3_destructor_type { unsafeBitCast(-1, to: sqlite3_destructor_type.self) }

    init(_ pointer: OpaquePointer, path: String) {
        self.pointer = pointer
        self.path = path
    }

    deinit {
        sqlite3_finalize(pointer)
    }

    package borrowing func bind(_ value: Int64, at index: Int32) throws(StorageError) {
        try throwUnlessOK(sqlite3_bind_int64(pointer, index, value))
    }

    /// Binds the same 64 bits as a signed number, since SQLite's integers are signed.
    package borrowing func bind(_ value: UInt64, at index: Int32) throws(StorageError) {
        try bind(Int64(bitPattern: value), at: index)
    }

    /// Binds the number, or NULL if it is nil.
    package borrowing func bind(_ value: UInt64?, at index: Int32) throws(StorageError) {
        if let value { try bind(value, at: index) } else { try throwUnlessOK(sqlite3_bind_null(pointer, index)) }
    }

    /// Binds a copy of the text to the parameter at `index`.
    package borrowing func bind(_ text: String, at index: Int32) throws(StorageError) {
        try throwUnlessOK(sqlite3_bind_text(pointer, index, text, -1, Self.sqliteTransient))
    }

    /// Binds a blob. Unless `isCopied`, the bytes must stay valid until the statement is reset.
    package borrowing func bind(_ bytes: UnsafeRawBufferPointer, at index: Int32, isCopied: Bool = false) throws(StorageError) {
        // SQLite would bind a null pointer as NULL, which is not the empty blob.
        guard let start = bytes.baseAddress, bytes.count > 0 else {
            return try throwUnlessOK(sqlite3_bind_zeroblob(pointer, index, 0))
        }
        try throwUnlessOK(sqlite3_bind_blob64(pointer, index, start, UInt64(bytes.count), isCopied ? Self.sqliteTransient : nil))
    }

    /// Binds bytes without a copy, for as long as `body` runs. Then it resets the statement.
    package borrowing func binding<Result>(
        _ bytes: [UInt8], at index: Int32, _ body: () throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        try bytes.span.withUnsafeBytes { (buffer) throws(StorageError) in
            defer { reset() }
            try bind(buffer, at: index)
            return try body()
        }
    }

    /// Moves to the next row. Returns false at the end. Reset the statement before it runs again.
    package borrowing func step() throws(StorageError) -> Bool {
        switch sqlite3_step(pointer) {
        case SQLITE_ROW: return true
        case SQLITE_DONE: return false
        case let code:
            let error = makeError(code)
            reset()
            throw error
        }
    }

    /// Runs the statement to its end, and makes it ready to run again.
    package borrowing func run() throws(StorageError) {
        while try step() {}
        reset()
    }

    /// Binds `values` to consecutive parameters starting at `first`, and runs the statement. The variadic list costs an allocation.
    package borrowing func run(with values: any SQLParameter..., from first: Int32 = 1) throws(StorageError) {
        for (offset, value) in values.enumerated() { try value.bind(to: self, at: first + Int32(offset)) }
        try run()
    }

    /// Like `run`. Returns the number of changed rows.
    package borrowing func runReturningChangeCount() throws(StorageError) -> Int {
        try run()
        return Int(sqlite3_changes64(sqlite3_db_handle(pointer)))
    }

    /// Like `run`. Returns the rowid of the inserted row.
    package borrowing func runReturningRowID() throws(StorageError) -> Int64 {
        try run()
        return sqlite3_last_insert_rowid(sqlite3_db_handle(pointer))
    }

    /// Makes the statement ready to run again, and clears what was bound.
    package borrowing func reset() {
        sqlite3_reset(pointer)
        sqlite3_clear_bindings(pointer)
    }

    package borrowing func isNull(_ column: Int32) -> Bool {
        sqlite3_column_type(pointer, column) == SQLITE_NULL
    }

    package borrowing func isInteger(_ column: Int32) -> Bool { sqlite3_column_type(pointer, column) == SQLITE_INTEGER }

    /// Reads a column as the unsigned number that `bind(_: UInt64)` stored. Returns nil for NULL.
    package borrowing func optional(_ column: Int32) -> UInt64? { isNull(column) ? nil : unsigned(column) }

    package borrowing func integer(_ column: Int32) -> Int64 {
        sqlite3_column_int64(pointer, column)
    }

    /// Reads a column as the unsigned number that `bind(_: UInt64)` stored.
    package borrowing func unsigned(_ column: Int32) -> UInt64 {
        UInt64(bitPattern: integer(column))
    }

    /// Reads a column as a count. Returns nil for an implausibly large value, so that callers can add to the result without overflow.
    package borrowing func count(_ column: Int32) -> UInt64? {
        let number = unsigned(column)
        return number < 1 << 62 ? number : nil
    }

    package borrowing func text(_ column: Int32) -> String {
        sqlite3_column_text(pointer, column).map { String(cString: $0) } ?? ""
    }

    package borrowing func bytes(_ column: Int32) -> [UInt8] {
        withBytes(column) { [UInt8]($0) }
    }

    /// Passes the bytes to `body` without a copy. They are valid only while it runs.
    package borrowing func withBytes<Result, Failure>(
        _ column: Int32, _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        let start = sqlite3_column_blob(pointer, column)
        return try body(UnsafeRawBufferPointer(start: start, count: Int(sqlite3_column_bytes(pointer, column))))
    }

    @inline(never) private borrowing func makeError(_ code: Int32) -> StorageError {
        StorageError(SQLiteError(code: code, database: sqlite3_db_handle(pointer)), path: path)
    }

    private borrowing func throwUnlessOK(_ code: Int32) throws(StorageError) {
        if code != SQLITE_OK { throw makeError(code) }
    }
}

/// A value that `Statement.run(with:)` can bind.
package protocol SQLParameter {
    func bind(to statement: borrowing Statement, at index: Int32) throws(StorageError)
}

extension Int64: SQLParameter {
    package func bind(to statement: borrowing Statement, at index: Int32) throws(StorageError) { try statement.bind(self, at: index) }
}

extension UInt64: SQLParameter {
    package func bind(to statement: borrowing Statement, at index: Int32) throws(StorageError) { try statement.bind(self, at: index) }
}

extension [UInt8]: SQLParameter {
    /// Binds a copy of the bytes.
    package func bind(to statement: borrowing Statement, at index: Int32) throws(StorageError) {
        try span.withUnsafeBytes { (bytes) throws(StorageError) in try statement.bind(bytes, at: index, isCopied: true) }
    }
}

extension String: SQLParameter {
    package func bind(to statement: borrowing Statement, at index: Int32) throws(StorageError) { try statement.bind(self, at: index) }
}
