import DecreeSQLite

/// Walks one SQL table's b-tree in a damaged file, in the order of its row ids, and says where rows may be missing.
struct OrderedTreeScan {
    /// Receives each record in order, and nil wherever a page or a record can't be read.
    typealias Visitor = (RawRecord?) throws(StorageError) -> Void

    private let pages: RawPages
    private var freePages: FreePageDetector
    private var visitedPages = PageNumberSet()

    init(_ pages: RawPages) throws(StorageError) {
        self.pages = pages
        freePages = try FreePageDetector(pages)
    }

    mutating func walk(from root: Int, _ visit: Visitor) throws(StorageError) {
        var stack = [root]
        while let number = stack.popLast() {
            guard let page = try intactPage(number), number == root || !page.cells.isEmpty || !page.childPages.isEmpty else {
                try visit(nil)
                continue
            }
            for cell in page.cells { try visit(try page.record(of: cell, in: pages)) }
            stack += page.childPages.reversed()
        }
    }

    /// Returns the page, or nil if it is malformed, already visited or free. A damaged pointer may lead to a free page with deleted rows.
    private mutating func intactPage(_ number: Int) throws(StorageError) -> BTreePage? {
        guard pages.contains(number), !visitedPages.contains(number), try freePages.status(of: number) != .free else { return nil }
        visitedPages.insert(number)
        let page = try BTreePage(number, of: pages)
        return page.isWellFormed ? page : nil
    }
}
