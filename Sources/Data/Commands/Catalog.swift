/// The registry of all operations, each as a default-initialized value. A new operation must be added to the list of its data type.
package enum Catalog {
    private static let strings: [any DataOperation] = [
        SetString(), SetStrings(), Append(), SetRange(), GetAndDelete(), DeleteIfEqual(), Increment(), IncrementDecimal(), GetStrings(),
        SetStringsWithTTL(), GetLength(), GetRange(), CompareStrings(), GetDigest(), CompareAndSet(), CompareAndDelete(),
    ]

    private static let bitmaps: [any DataOperation] = [ChangeBits(), CombineBits(), ReadBits(), CountBits(), FindBit()]

    private static let hyperLogLogs: [any DataOperation] = [HyperLogLogAdd(), HyperLogLogCount(), HyperLogLogMerge()]

    private static let keys: [any DataOperation] = [
        DeleteKeys(), Flush(), CopyKey(), RenameKey(), Expire(), GetAndExpire(), GetTimeToLive(), CountExisting(), GetType(), GetEncoding(),
        EstimateSize(), PutRow(),
    ]

    /// Operations shared by hashes, sets and sorted sets.
    private static let memberOperations: [any DataOperation] = [Count(), MemberScan(), RandomMembers(), GetMembers(), RemoveMembers()]

    private static let hashes: [any DataOperation] = [
        HashSet(), HashTake(), HashIncrement(), HashIncrementDecimal(), HashAll(), HashInspect(), HashExpire(), HashPersist(),
        HashGetAndExpire(), HashSetWithTTL(), HashTimes(),
    ]

    private static let sets: [any DataOperation] = [SetAdd(), SetPop(), SetMove(), SetAll(), SetCombine(), SetCombineInto()]

    private static let sorting: [any DataOperation] = [Sort(), SortInto()]

    private static let sortedSets: [any DataOperation] = [
        SortedSetAdd(), SortedSetPop(), SortedSetRemoveRange(), SortedSetRank(), SortedSetCount(), SortedSetReadRange(),
        SortedSetStoreRange(), SortedSetCombine(), SortedSetStoreCombined(),
    ]

    private static let geospatial: [any DataOperation] = [GeoSearch(), GeoSearchStore()]

    private static let lists: [any DataOperation] = [
        ListPush(), ListPop(), ListMove(), ListSet(), ListInsert(), ListRemove(), ListTrim(), ListRange(), ListGet(), ListFind(),
    ]

    private static let streams: [any DataOperation] = [
        StreamAdd(), StreamRemove(), StreamTrim(), StreamRange(), StreamRead(), StreamSetID(), StreamDescribe(), GroupSetID(),
        GroupRemove(), ConsumerChange(), GroupRead(), GroupAcknowledge(), GroupPending(), GroupClaim(), GroupClaimNext(), StreamDelete(),
    ]

    private static let dumpOperations: [any DataOperation] = [Dump(), Restore()]

    private static let blocking: [any DataOperation] = [AwaitElements(), StopAwaiting(), StreamLastIDs()]

    /// Commands that have no operation type: `GET`, and those that read the whole keyspace.
    private static let otherCommands: [DataCommand] = [.get] + DataCommand.keyspace

    private static let operations: [any DataOperation] = [
        strings, bitmaps, hyperLogLogs, keys, memberOperations, hashes, sets, sorting, sortedSets, geospatial, lists, streams,
        dumpOperations, blocking,
    ].flatMap { $0 }

    package static let commands: [DataCommand] = otherCommands + operations.flatMap { type(of: $0).commands }

    /// One default-initialized operation for each operation code.
    package static let variants: [any DataOperation] = operations.flatMap { $0.erasedVariants }

    private static let reads: [(any ReadOperation)?] = tableByCode { $0.asRead }
    private static let writes: [AnyWrite?] = tableByCode { $0.asWrite }

    /// Returns the default-initialized operation with this code, from which decoding starts.
    package static func read(_ number: UInt8, isCollection: Bool) -> (any ReadOperation)? { reads[index(number, isCollection)] }
    package static func write(_ number: UInt8, isCollection: Bool) -> AnyWrite? { writes[index(number, isCollection)] }

    private static func index(_ number: UInt8, _ isCollection: Bool) -> Int { Int(number) + (isCollection ? 256 : 0) }

    private static func tableByCode<Entry>(of cast: (any DataOperation) -> Entry?) -> [Entry?] {
        var tableByCode = [Entry?](repeating: nil, count: 512)
        for operation in variants {
            guard let entry = cast(operation) else { continue }
            let index = index(operation.code.number, operation.code.isCollection)
            precondition(tableByCode[index] == nil, "each code names one operation")
            tableByCode[index] = entry
        }
        return tableByCode
    }
}

extension DataOperation {
    /// Converts each element statically. Converting the whole array would cast at run time, which is slow the first time for each type.
    fileprivate var erasedVariants: [any DataOperation] { variants.map { $0 as any DataOperation } }
}
