// Storage keeps a replica's state on disk, so that it survives crashes, full disks and damaged files.
//
// A replica has two SQLite files. The ledger holds its Paxos promise and its log. It is synced at each commit, and nothing can rebuild it.
// The table holds the shard's keys, which are the result of applying the log. It is written in batches, and can be rebuilt from the log or
// from a snapshot, a copy of a table at one slot. A store owns the ledger, the table or the snapshots. It works on an executor, off the
// event loop, and reports its results as events. docs/internals/files.md describes the files.
//
// Each folder uses only those above it:
//
//     Threads       the executors on which SQLite's blocking calls run
//     Files         file operations, write-ahead logs, and the causes of blocked writes
//     Schema        opening and migrating a database, and the rows and checksums of both files
//     Environment   the limits, callbacks, and budgets of memory and disk space that a node gives its stores
//     Directory     the names and locks of a node's and a replica's files
//     Ledger        committing, reading and compacting the log
//     Table         applying entries, answering reads, writing batches, and checking the file
//     Snapshots     making, receiving and installing snapshots
//     Salvage       reading the intact rows out of a damaged table or ledger
//     Recovery      opening a replica, and repairing or rebuilding its files if necessary
//     Offline       reading, verifying, backing up and restoring files, for the tools
