import DecreeSQLite

/// Finds the records of a damaged table's file: first along its b-trees, and then in the used pages that no tree reaches any more.
struct RecordScan {
    /// Receives each record that the scan finds. `tree` names the table or index whose page holds the record, and is nil if that is
    /// unknown.
    typealias RecordVisitor = (_ record: RawRecord, _ tree: String?) throws(StorageError) -> Void

    /// The names of b-trees by their root pages. The first migration creates these, so they have the same roots in every file, and can be
    /// found without the schema.
    static let fixedRootPages = [
        3: "migrations", stateRootPage: "state", 5: "key_values", 6: "sqlite_autoindex_key_values_1", 7: "sessions",
    ]
    static let stateRootPage = 4
    private static let rootPageMax = 1000

    private let pages: RawPages
    private var freePages: FreePages
    private var treeNamesByRootPage = fixedRootPages
    private var visitedPages = PageNumberSet()
    private var malformedPages = PageNumberSet()
    /// Pages that no b-tree reaches and that may be free, so that their records may be deleted ones.
    private var doubtfulPages = PageNumberSet()
    private var brokenTrees: Set<String?> = []

    init(_ pages: RawPages) throws(StorageError) {
        self.pages = pages
        freePages = try FreePages(pages)
    }

    /// Whether `visitUsedPages` has met damage that may hide records of the SQL table or index with this name.
    func isBroken(_ tree: String) -> Bool { brokenTrees.contains(treeNamesByRootPage.values.contains(tree) ? tree : nil) }

    mutating func visitUsedPages(_ visit: RecordVisitor) throws(StorageError) {
        var named = treeNamesByRootPage
        try walk("sqlite_schema", from: 1) { (record, tree) throws(StorageError) in
            guard record.typeSignature.hasPrefix("bbbi"), record.columns.count == 5 else { return try visit(record, tree) }
            let root = Int(record.integer(3))
            if 3...Self.rootPageMax ~= root, named[root] == nil { named[root] = record.text(1) }
        }
        treeNamesByRootPage = named
        for (root, name) in treeNamesByRootPage.sorted(by: { $0.key < $1.key }) { try walk(name, from: root, visit) }
        for number in pages.pageNumbers where !visitedPages.contains(number) {
            let verdict = try freePages.status(of: number)
            guard verdict != .free else { continue }
            let page = try TreePage(number, of: pages)
            // Skip pages that are not b-tree pages. Most pages that no b-tree has led to are overflow pages.
            guard try freePages.isInTree(number) || page.isWellFormed else { continue }
            if verdict == .used {
                try visitRecords(page, number, of: nil, visit)
            } else {
                doubtfulPages.insert(number)
                brokenTrees.insert(nil)
            }
        }
    }

    /// Visits the records of malformed pages, and of pages that may be free. These records may be remains of deleted or overwritten rows.
    /// `visitUsedPages` finds those pages, so it has to run first.
    func visitDoubtfulRecords(_ visit: (RawRecord) throws(StorageError) -> Void) throws(StorageError) {
        for number in pages.pageNumbers where malformedPages.contains(number) || doubtfulPages.contains(number) {
            let page = try TreePage(number, of: pages)
            for cell in page.isWellFormed ? page.cells : page.cellsFoundByScanning() {
                if let record = try page.record(of: cell, in: pages) { try visit(record) }
            }
        }
    }

    private mutating func walk(_ tree: String, from root: Int, _ visit: RecordVisitor) throws(StorageError) {
        var stack = [root]
        visitedPages.insert(root)
        while let number = stack.popLast() {
            let page = try TreePage(number, of: pages)
            try visitRecords(page, number, of: tree, visit)
            guard page.isWellFormed else { continue }
            for child in page.childPages.reversed() where !visitedPages.contains(child) && treeNamesByRootPage[child] == nil {
                if !pages.contains(child) {
                    brokenTrees.insert(tree)
                } else if try freePages.status(of: child) != .free {
                    visitedPages.insert(child)
                    stack.append(child)
                }
            }
        }
    }

    private mutating func visitRecords(_ page: TreePage, _ number: Int, of tree: String?, _ visit: RecordVisitor) throws(StorageError) {
        if !page.isWellFormed {
            malformedPages.insert(number)
            brokenTrees.insert(tree)
        }
        for cell in page.cells {
            if let record = try page.record(of: cell, in: pages) { try visit(record, tree) } else { brokenTrees.insert(tree) }
        }
    }
}
