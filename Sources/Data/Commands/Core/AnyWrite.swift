package import DecreeRows

/// A type-erased write. A write is copied, routed and measured dozens of times, so this visits its operands once and caches the results.
package final class AnyWrite: Sendable {
    package let operation: any WriteOperation
    package let code: OperationCode
    package let routedKeys: CommandKeys
    /// The encoded size, including the timestamp if the log entry has one.
    package let byteCount: Int
    package let hasTTL: Bool
    package let hasKeyPatterns: Bool
    package let isFlush: Bool
    package let isBatchable: Bool
    package let mayAnswerManyElements: Bool
    package let hasProcedureFallback: Bool

    @inline(__always) init(_ operation: some WriteOperation, _ summary: OperandSummary) {
        self.operation = operation
        code = operation.code
        routedKeys = summary.keys
        byteCount = summary.byteCount + (code.hasTime ? 8 : 0)
        hasTTL = summary.hasTTL
        hasKeyPatterns = operation.hasKeyPatterns
        isFlush = operation.isFlush
        isBatchable = operation.isBatchable
        mayAnswerManyElements = operation.mayAnswerManyElements
        hasProcedureFallback = operation.hasProcedureFallback
    }

    package var firstKey: Key { routedKeys.first ?? [] }

    /// Runs one step of the write. Returns nil if more steps are needed.
    package func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        progress.workLeft -= 2 * Work.lookUp + Work.write
        if let key = operation.changedHashKey, try !rows.drainExpiredFields(of: key, &progress, slot: context.slot) { return nil }
        return try operation.proceed(&progress, on: &rows, in: context)
    }
}

extension WriteOperation {
    package var typeErased: AnyWrite { AnyWrite(self, summary) }

    package func writeRest(to writer: inout ByteWriter) {
        if code.isCollection { writer.write(code.number) }
        writeOperands(to: &writer, withFirstKey: false)
    }

    package func decodedRest(from reader: inout ByteReader, key: Key) throws(CodingError) -> AnyWrite {
        try decoded(from: &reader, firstKey: key).typeErased
    }
}
