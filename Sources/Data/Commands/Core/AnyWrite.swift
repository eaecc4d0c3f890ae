package import DecreeRows

/// Any write, as a value that is cheap to copy and to match.
///
/// Swift copies an enum that holds an existential at each pattern match, through calls, and a write meets dozens of matches on its way. A
/// box avoids that. `SET` is frequent enough to be spared the box, too.
package enum AnyWrite: Sendable {
    case set(SetString)
    indirect case other(any WriteOperation)

    package var operation: any WriteOperation {
        switch self {
        case .set(let set): set
        case .other(let operation): operation
        }
    }

    // Every write is asked for these, so `SET` answers without an existential.
    package var code: OperationCode { if case .set(let set) = self { set.code } else { operation.code } }
    package var firstKey: Key { if case .set(let set) = self { set.key } else { operation.firstKey } }
    package var hasKeyPatterns: Bool { if case .set = self { false } else { operation.hasKeyPatterns } }
    package var routedKeys: CommandKeys { if case .set(let set) = self { .one(set.key) } else { operation.routedKeys } }
    package var isFlush: Bool { if case .other(let other) = self { other.isFlush } else { false } }
    package var mayAnswerManyElements: Bool { if case .other(let other) = self { other.mayAnswerManyElements } else { false } }
    package var hasProcedureFallback: Bool { if case .other(let other) = self { other.hasProcedureFallback } else { false } }

    /// With the group's time, if its entry has one.
    package var byteCount: Int {
        if case .set(let set) = self { set.plainByteCount ?? set.entryByteCount } else { operation.entryByteCount }
    }

    /// Writes what follows the kind and the first key of an entry.
    package func writeRest(to writer: inout ByteWriter) {
        if case .set(let set) = self { return set.writeRest(to: &writer) }
        let operation = operation
        if operation.code.isCollection { writer.write(operation.code.number) }
        operation.writeOperands(to: &writer, withFirstKey: false)
    }

    package func decoded(from reader: inout ByteReader, firstKey: Key) throws(CodingError) -> AnyWrite {
        if case .set(let set) = self { return .set(try set.decodedRest(from: &reader, key: firstKey)) }
        return .other(try operation.decoded(from: &reader, firstKey: firstKey))
    }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        if case .set(let set) = self { try set.apply(to: &rows, in: context) } else { try operation.apply(to: &rows, in: context) }
    }

    /// One step of `apply`. Nil if more have to follow.
    package func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        progress.room -= 2 * Work.lookUp + Work.write
        guard case .other(let operation) = self else { return try apply(to: &rows, in: context) }
        if let key = operation.changedHash, try !rows.leaveFewDueFields(of: key, &progress, slot: context.slot) { return nil }
        return try operation.proceed(&progress, on: &rows, in: context)
    }
}

extension WriteOperation {
    package var erased: AnyWrite { .other(self) }

    fileprivate var entryByteCount: Int { byteCount + (code.hasTime ? 8 : 0) }
}
