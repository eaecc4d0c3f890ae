package import Rows

/// Requests that the shard's leader carries out before the log has them: scripts, and transactions with scripts in them. The log gets a
/// transaction with their effects.
package struct Procedure: Hashable, Sendable {
    /// What the client has watched.
    package let watched: [WatchedKey]
    /// Each with its arguments, as the client has sent them. A script comes with its source.
    package let requests: [[[UInt8]]]
    /// The database that the client has selected.
    package let database: Database
    /// The requests belong to one `MULTI`, so the reply is an array.
    package let isTransaction: Bool
    /// The version of RESP in which the reply is written.
    package let replyVersion: UInt8
    /// The keys that the requests name. They lie in one shard.
    package let keys: [[UInt8]]
    /// Whose rights the commands of scripts need. Nil if there is no limit to them.
    package let user: [UInt8]?

    package init(
        watched: [WatchedKey] = [], requests: [[[UInt8]]], database: Database = .first, isTransaction: Bool = false,
        replyVersion: UInt8 = 2, keys: [[UInt8]], user: [UInt8]? = nil
    ) {
        self.user = user
        self.watched = watched
        self.requests = requests
        self.database = database
        self.isTransaction = isTransaction
        self.replyVersion = replyVersion
        self.keys = keys
    }
}

/// The byte form: flags u8 (bit 0 transaction, from bit 1 on the database), version u8, the optional user, keys, watched keys as in a transaction, count of requests, and each as a list.
extension Procedure {
    var byteCount: Int {
        let requested = requests.reduce(15 + (user?.count ?? 0)) { sum, request in request.reduce(sum + 5) { $0 + $1.count + 3 } }
        return watched.reduce(keys.reduce(requested) { $0 + $1.count + 3 }) { $0 + $1.key.count + 11 }
    }

    func write(to writer: inout ByteWriter) {
        writer.write(database.number << 1 | (isTransaction ? 1 : 0))
        writer.write(replyVersion)
        writer.write(optional: user)
        writer.write(list: keys)
        watched.write(to: &writer)
        writer.write(list: requests) { $0.write(list: $1) }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        let flags = try reader.read(UInt8.self)
        guard let database = Database(Int64(flags >> 1)) else { throw .malformed("the flags of a procedure") }
        let (version, user) = (try reader.read(UInt8.self), try reader.readOptional())
        let (keys, watched) = (try reader.readList(), try [WatchedKey](from: &reader))
        let requests = try reader.readList { (reader) throws(CodingError) in try reader.readList() }
        guard !requests.contains([]) else { throw .malformed("a request without a name") }
        self.init(
            watched: watched, requests: requests, database: database, isTransaction: flags & 1 == 1, replyVersion: version, keys: keys,
            user: user)
    }
}
