import DecreeSQLite

/// Finds the records of a damaged table's file: first along its b-trees, and then in the used pages that no tree reaches any more.
struct RecordScan {
    /// Receives each record that the scan finds. `tree` names the table or index whose page holds the record, and is nil if that is
    /// unknown.
    typealias Visit = (_ record: RawRecord, _ tree: String?) throws(StorageError) -> Void

    /// The names of b-trees by their root pages. The first migration creates these, so they have the same roots in every file, and can be
    /// found without the schema.
    static let firstRoots = [3: "migrations", stateRoot: "state", 5: "key_values", 6: "sqlite_autoindex_key_values_1", 7: "sessions"]
    static let stateRoot = 4
    private static let rootsMax = 1000

    private let pages: RawPages
    private var free: FreePages
    private var roots = firstRoots
    private var visited = PageNumbers()
    private var malformed = PageNumbers()
    /// Pages that no b-tree reaches and that may be free, so that their records may be deleted ones.
    private var doubtful = PageNumbers()
    private var brokenTrees: Set<String?> = []

    init(_ pages: RawPages) throws(StorageError) {
        self.pages = pages
        free = try FreePages(pages)
    }

    /// Whether `visitUsedPages` has met damage that may hide records of this tree.
    func isBroken(_ tree: String) -> Bool { brokenTrees.contains(roots.values.contains(tree) ? tree : nil) }

    mutating func visitUsedPages(_ visit: Visit) throws(StorageError) {
        var named = roots
        try walk("sqlite_schema", from: 1) { (record, tree) throws(StorageError) in
            guard record.shape.hasPrefix("bbbi"), record.columns.count == 5 else { return try visit(record, tree) }
            let root = Int(record.integer(3))
            if 3...Self.rootsMax ~= root, named[root] == nil { named[root] = record.text(1) }
        }
        roots = named
        for (root, name) in roots.sorted(by: { $0.key < $1.key }) { try walk(name, from: root, visit) }
        for number in pages.numbers where !visited.contains(number) {
            let verdict = try free.verdict(on: number)
            guard verdict != .free else { continue }
            let page = try TreePage(number, of: pages)
            // Skip what is not a b-tree page. Most pages that the walks have not visited are overflow pages.
            guard try free.isInTree(number) || page.isWellFormed else { continue }
            if verdict == .used {
                try read(page, number, of: nil, visit)
            } else {
                doubtful.insert(number)
                brokenTrees.insert(nil)
            }
        }
    }

    /// Visits the records of malformed pages, and of pages that may be free. They are doubtful, since they may have been deleted or
    /// overwritten. `visitUsedPages` finds those pages, so it has to run first.
    func visitDoubtfulRecords(_ visit: (RawRecord) throws(StorageError) -> Void) throws(StorageError) {
        for number in pages.numbers where malformed.contains(number) || doubtful.contains(number) {
            let page = try TreePage(number, of: pages)
            for cell in page.isWellFormed ? page.cells : page.carvedCells() {
                if let record = try page.record(of: cell, in: pages) { try visit(record) }
            }
        }
    }

    private mutating func walk(_ tree: String, from root: Int, _ visit: Visit) throws(StorageError) {
        var stack = [root]
        visited.insert(root)
        while let number = stack.popLast() {
            let page = try TreePage(number, of: pages)
            try read(page, number, of: tree, visit)
            guard page.isWellFormed else { continue }
            for child in page.children.reversed() where !visited.contains(child) && roots[child] == nil {
                if !pages.contains(child) {
                    brokenTrees.insert(tree)
                } else if try free.verdict(on: child) != .free {
                    visited.insert(child)
                    stack.append(child)
                }
            }
        }
    }

    private mutating func read(_ page: TreePage, _ number: Int, of tree: String?, _ visit: Visit) throws(StorageError) {
        if !page.isWellFormed {
            malformed.insert(number)
            brokenTrees.insert(tree)
        }
        for cell in page.cells {
            if let record = try page.record(of: cell, in: pages) { try visit(record, tree) } else { brokenTrees.insert(tree) }
        }
    }
}
