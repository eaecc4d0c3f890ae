import KeyValue
import Sharding

/// Describes a mutation by the command that a client would send.
enum MutationText {
    static func of(_ mutation: Mutation) -> String {
        switch mutation {
        case .set(let key, let value, let condition, let returnsPrevious):
            "SET \(KeyText.quoted(key)) \(KeyText.quoted(value))\(text(condition))\(returnsPrevious ? " GET" : "")"
        case .setMany(let pairs): "MSET " + keys(pairs.map(\.key))
        case .delete(let names): "DEL " + keys(names)
        case .getAndDelete(let key): "GETDEL \(KeyText.quoted(key))"
        case .deleteIfEqual(let key, let expected): "DELIFEQ \(KeyText.quoted(key)) \(KeyText.quoted(expected))"
        case .append(let key, let value, _): "APPEND \(KeyText.quoted(key)) \(KeyText.quoted(value))"
        case .increment(let key, let step): "INCRBY \(KeyText.quoted(key)) \(step)"
        case .incrementDecimal(let key, let amount, _): "INCRBYFLOAT \(KeyText.quoted(key)) \(KeyText.quoted(amount))"
        case .setManyIfAbsent(let pairs): "MSETNX " + keys(pairs.map(\.key))
        case .setRange(let key, let offset, let value): "SETRANGE \(KeyText.quoted(key)) \(offset) \(KeyText.quoted(value))"
        case .changeBits(let key, let operations): "BITFIELD \(KeyText.quoted(key))" + text(operations)
        case .combineBits(let operation, let destination, let sources):
            "BITOP \("\(operation)".uppercased()) \(KeyText.quoted(destination)) \(keys(sources))"
        case .copy(let key, let destination, let replaces):
            "COPY \(KeyText.quoted(key)) \(KeyText.quoted(destination))\(replaces ? " REPLACE" : "")"
        case .rename(let key, let destination, let replaces):
            "\(replaces ? "RENAME" : "RENAMENX") \(KeyText.quoted(key)) \(KeyText.quoted(destination))"
        case .setForTime(let key, let value, let condition, let returnsPrevious, let timeToLive):
            "SET \(KeyText.quoted(key)) \(KeyText.quoted(value))\(text(condition))\(returnsPrevious ? " GET" : "")\(text(timeToLive))"
        case .expire(let key, .unlimited, _): "PERSIST \(KeyText.quoted(key))"
        case .expire(let key, .until(let instant), let condition): "PEXPIREAT \(KeyText.quoted(key)) \(instant)\(text(condition))"
        case .expire(let key, .milliseconds(let span), let condition): "PEXPIRE \(KeyText.quoted(key)) \(span)\(text(condition))"
        case .expire(let key, .unchanged, _): "PEXPIRE \(KeyText.quoted(key))"
        case .getAndExpire(let key, let timeToLive): "GETEX \(KeyText.quoted(key))\(text(timeToLive))"
        case .removeExpired(let keys): keys.isEmpty ? "say what time it is" : "remove expired \(Self.keys(keys))"
        case .deleteAll: "FLUSHALL"
        case .deleteDatabase(let database): "FLUSHDB (database \(database.number))"
        case .transaction(let transaction): (transaction.reply == nil ? "EXEC " : "EVAL ") + text(transaction)
        case .watchAbsent(let all): "WATCH \(keys(all))"
        case .procedure(let procedure): "\(procedure.requests.count) requests of a procedure"
        case .changeLibraries(.delete(let name)): "FUNCTION DELETE \(KeyText.quoted(name))"
        case .changeLibraries(.load(let libraries, _)):
            libraries.isEmpty ? "FUNCTION FLUSH" : "FUNCTION LOAD \(keys(libraries.map(\.name)))"
        case .collection(let command): text(command)
        case .transfer(let command): text(command)
        case .openSession(let timeToLive): "open a session, for \(timeToLive) ms"
        case .keepSession: "keep the session"
        case .compareTables(let slot, let hash): "a quorum's tables had hash \(String(hash, radix: 16)) at slot \(slot)"
        case .compareRows(let slot, let hash): "right tables had rows with hash \(String(hash, radix: 16)) at slot \(slot)"
        }
    }

    /// With what was written, in the order of the client's arguments as far as that is known.
    private static func text(_ command: CollectionCommand) -> String {
        let name = "\(command.operation)".reduce(into: "") { $0 += $1.isUppercase ? " \($1.lowercased())" : "\($1)" }
        let operands = command.items.isEmpty ? "" : " " + keys(command.items)
        return "\(name) \(keys(command.keys))\(operands)"
    }

    private static func text(_ command: TransferCommand) -> String {
        switch command {
        case .begin(let receiver, let keys): "move the keys from \(KeyText.quoted(keys.lower)) on to shard number \(receiver)"
        case .takeBack(let receiver, _): "take keys back from shard number \(receiver)"
        case .handOver(let receiver, _): "hand keys over to shard number \(receiver)"
        case .remove(let receiver, _): "delete keys that shard number \(receiver) has now"
        case .prepare(_, let keys): "get the keys from \(KeyText.quoted(keys.lower)) on from another shard"
        case .claim(let keys, let isAwaited):
            "\(isAwaited ? "wait for" : "serve") the keys from \(KeyText.quoted(keys.lower)) \(keys.upper.map { "to \(KeyText.quoted($0))" } ?? "on")"
        case .libraries: "copy function libraries from another shard"
        case .absentKeys: "copy the versions of watched keys from another shard"
        case .put(_, let rows, _): "copy \(rows.count) rows of keys from another shard"
        case .open: "serve keys that have come from another shard"
        }
    }

    private static func keys(_ keys: [[UInt8]]) -> String {
        let shown = keys.prefix(4).map(KeyText.quoted).joined(separator: " ")
        return keys.count > 4 ? "\(shown) … (\(keys.count) keys)" : shown
    }

    private static func text(_ operations: [BitFieldOperation]) -> String {
        let shown = operations.prefix(4).map(text).joined()
        return operations.count > 4 ? "\(shown) … (\(operations.count) operations)" : shown
    }

    private static func text(_ operation: BitFieldOperation) -> String {
        let field = "\(operation.field.isSigned ? "i" : "u")\(operation.field.width) \(operation.field.offset)"
        return switch operation.action {
        case .get: " GET \(field)"
        case .set(let number, let overflow): "\(text(overflow)) SET \(field) \(number)"
        case .add(let amount, let overflow): "\(text(overflow)) INCRBY \(field) \(amount)"
        }
    }

    private static func text(_ overflow: BitFieldOperation.Overflow) -> String {
        switch overflow {
        case .wrap: " OVERFLOW WRAP"
        case .saturate: " OVERFLOW SAT"
        case .fail: " OVERFLOW FAIL"
        }
    }

    private static func text(_ transaction: Transaction) -> String {
        let writes = transaction.commands.compactMap { if case .mutation(let mutation) = $0 { of(mutation) } else { nil } }
        let shown = writes.prefix(4).joined(separator: "; ")
        return writes.count > 4 ? "\(shown) … (\(writes.count) writes)" : shown
    }

    private static func text(_ timeToLive: TimeToLive) -> String {
        switch timeToLive {
        case .unlimited: " PERSIST"
        case .unchanged: " KEEPTTL"
        case .milliseconds(let span): " PX \(span)"
        case .until(let instant): " PXAT \(instant)"
        }
    }

    private static func text(_ condition: ExpiryCondition) -> String {
        switch condition {
        case .always: ""
        case .ifNone: " NX"
        case .ifAny: " XX"
        case .ifLater: " GT"
        case .ifEarlier: " LT"
        case .ifAnyAndEarlier: " XX LT"
        }
    }

    private static func text(_ condition: Mutation.Condition) -> String {
        switch condition {
        case .always: ""
        case .ifAbsent: " NX"
        case .ifPresent: " XX"
        case .ifEqual(let value): " IFEQ \(KeyText.quoted(value))"
        }
    }
}
