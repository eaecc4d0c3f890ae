// Several modules include the header of `stat`, and the compiler may attribute its fields to this module.
import CDispatch
import CoreFoundation
import Foundation

/// The disk or partition of a directory, whose I/Os the kernel counts. The counts include those of all other processes.
///
/// A process's own count in `/proc/PID/io` is of no use here: it charges a whole folio for each page that is changed.
package struct BlockDevice {
    /// The device's I/O counters since boot.
    package struct Counts {
        fileprivate let reads: Double
        fileprivate let writes: Double
        fileprivate let writtenBytes: Double
        /// The number of cache flushes. Nil if the kernel does not count them for this device.
        fileprivate let flushes: Double?

        /// Returns the I/O per operation, for the `operations` that ran since `earlier`.
        package func figures(since earlier: Counts, operations: Int) -> [Figure] {
            let count = Double(max(1, operations))
            let flushed = flushes.flatMap { later in earlier.flushes.map { later - $0 } }
            let costs = [writtenBytes - earlier.writtenBytes, reads - earlier.reads, writes - earlier.writes, flushed]
            return zip(BlockDevice.figureNames, zip(costs, [Figure.Unit.bytes, .average, .average, .average])).compactMap { name, cost in
                cost.0.map { Figure(name, $0 / count, cost.1) }
            }
        }
    }

    package static let figureNames: [String] = [
        "written per operation", "disk reads per operation", "disk writes per operation", "disk flushes per operation",
    ]
    /// The kernel counts in sectors of this size, whatever the device's own sector size is.
    private static let sectorBytes: Double = 512

    /// The device's folder in sysfs.
    private let folder: String

    /// Finds the device that holds `directory`. Nil if it counts no I/O, or if there is none, as with tmpfs, overlayfs, Btrfs and NFS.
    package init?(holding directory: String) {
        var status = stat()
        guard stat(directory, &status) == 0 else { return nil }
        // These are glibc's macros `major` and `minor`, which Swift does not import.
        let number = UInt64(status.st_dev)
        let major = (number >> 8 & 0xfff) | (number >> 32 & 0xffff_f000)
        let minor = (number & 0xff) | (number >> 12 & 0xffff_ff00)
        self.init(folder: "/sys/dev/block/\(major):\(minor)")
    }

    package init?(folder: String) {
        self.folder = folder
        // A partition uses its disk's setting. With `iostats` off, the counters do not advance.
        guard ["queue", "../queue"].contains(where: { text(ofFile: "\(folder)/\($0)/iostats").hasPrefix("1") }), read() != nil else {
            return nil
        }
    }

    /// The note that explains these figures in a report.
    package static func note(for directory: String) -> String {
        guard let counts = BlockDevice(holding: directory)?.read() else {
            return "Written bytes and the disk's I/Os are unknown: the kernel counts no device for this --directory."
        }
        return "Written bytes and the disk's I/Os are counted at the device, so they include those of other programs."
            + (counts.flushes == nil ? " Its flushes are unknown: the kernel counts them only for a whole disk." : "")
    }

    /// Flushes the page cache and then reads the counters, so that each write is charged to the load that caused it.
    func countsAfterSync() -> Counts? {
        sync()
        return read()
    }

    /// Reads the device's counters. The kernel's Documentation/block/stat.rst gives the order of the fields.
    package func read() -> Counts? {
        let fields = text(ofFile: "\(folder)/stat").split(whereSeparator: \.isWhitespace).compactMap { Double($0) }
        guard fields.count > 6 else { return nil }
        // Only a device with its own queue of requests counts flushes, and only since Linux 5.5. A partition or a mapped device shows 0.
        let countsFlushes = fields.count > 15 && access("\(folder)/mq", F_OK) == 0
        return Counts(
            reads: fields[0], writes: fields[4], writtenBytes: fields[6] * Self.sectorBytes, flushes: countsFlushes ? fields[15] : nil)
    }
}
