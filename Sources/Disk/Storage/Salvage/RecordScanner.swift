import DecreeSQLite

/// Finds the records of a damaged table's file: first along its b-trees, and then in the used pages that no tree reaches any more.
struct RecordScanner {
    /// Receives each record that the scan finds. `tree` names the table or index whose page holds the record, and is nil if that is
    /// unknown.
    typealias RecordVisitor = (_ record: RawRecord, _ tree: String?) throws(StorageError) -> Void

    /// The names of b-trees by their root pages. The first migration creates these, so they have the same roots in every file, and can be
    /// found without the schema.
    static let fixedTreeNamesByRootPage = [
        3: "migrations", stateTableRootPage: "state", 5: "key_values", 6: "sqlite_autoindex_key_values_1", 7: "sessions",
    ]
    static let stateTableRootPage = 4
    private static let rootPageNumberMax = 1000

    private let pages: RawPages
    private var freePages: FreePageDetector
    private var treeNamesByRootPage = fixedTreeNamesByRootPage
    private var visitedPages = PageNumberSet()
    private var malformedPages = PageNumberSet()
    /// Pages that are in no b-tree and may be free. Their records may be the remains of deleted rows.
    private var possiblyFreePages = PageNumberSet()
    private var damagedTreeNames: Set<String?> = []

    init(_ pages: RawPages) throws(StorageError) {
        self.pages = pages
        freePages = try FreePageDetector(pages)
    }

    /// Whether `visitUsedPages` has met damage that may hide records of the SQL table or index with this name.
    func isTreeDamaged(_ tree: String) -> Bool { damagedTreeNames.contains(treeNamesByRootPage.values.contains(tree) ? tree : nil) }

    mutating func visitUsedPages(_ visit: RecordVisitor) throws(StorageError) {
        var named = treeNamesByRootPage
        try walkTree("sqlite_schema", from: 1) { (record, tree) throws(StorageError) in
            guard record.columnTypeLetters.hasPrefix("bbbi"), record.columns.count == 5 else { return try visit(record, tree) }
            let root = Int(record.integer(3))
            if 3...Self.rootPageNumberMax ~= root, named[root] == nil { named[root] = record.text(1) }
        }
        treeNamesByRootPage = named
        for (root, name) in treeNamesByRootPage.sorted(by: { $0.key < $1.key }) { try walkTree(name, from: root, visit) }
        for number in pages.pageNumbers where !visitedPages.contains(number) {
            let verdict = try freePages.status(of: number)
            guard verdict != .free else { continue }
            let page = try BTreePage(number, of: pages)
            // Skip pages that are not b-tree pages. Most pages that no b-tree has led to are overflow pages.
            guard try freePages.isBTreePage(number) || page.isWellFormed else { continue }
            if verdict == .used {
                try visitRecords(page, number, of: nil, visit)
            } else {
                possiblyFreePages.insert(number)
                damagedTreeNames.insert(nil)
            }
        }
    }

    /// Visits the records of malformed pages, and of pages that may be free. These records may be remains of deleted or overwritten rows.
    /// `visitUsedPages` finds those pages, so it has to run first.
    func visitPossiblyDeletedRecords(_ visit: (RawRecord) throws(StorageError) -> Void) throws(StorageError) {
        for number in pages.pageNumbers where malformedPages.contains(number) || possiblyFreePages.contains(number) {
            let page = try BTreePage(number, of: pages)
            for cell in page.isWellFormed ? page.cells : page.cellsFoundByScanning() {
                if let record = try page.record(of: cell, in: pages) { try visit(record) }
            }
        }
    }

    private mutating func walkTree(_ tree: String, from root: Int, _ visit: RecordVisitor) throws(StorageError) {
        var stack = [root]
        visitedPages.insert(root)
        while let number = stack.popLast() {
            let page = try BTreePage(number, of: pages)
            try visitRecords(page, number, of: tree, visit)
            guard page.isWellFormed else { continue }
            for child in page.childPages.reversed() where !visitedPages.contains(child) && treeNamesByRootPage[child] == nil {
                if !pages.contains(child) {
                    damagedTreeNames.insert(tree)
                } else if try freePages.status(of: child) != .free {
                    visitedPages.insert(child)
                    stack.append(child)
                }
            }
        }
    }

    private mutating func visitRecords(_ page: BTreePage, _ number: Int, of tree: String?, _ visit: RecordVisitor) throws(StorageError) {
        if !page.isWellFormed {
            malformedPages.insert(number)
            damagedTreeNames.insert(tree)
        }
        for cell in page.cells {
            if let record = try page.record(of: cell, in: pages) { try visit(record, tree) } else { damagedTreeNames.insert(tree) }
        }
    }
}
