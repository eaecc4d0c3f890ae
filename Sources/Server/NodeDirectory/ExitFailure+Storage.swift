package import DecreeClusterFile
package import DecreeSQLite
import DecreeStorage

extension ExitFailure {
    package init(_ error: StorageError) {
        switch error.kind {
        case .foreign: self = .configuration(error.description)
        case .inUse, .busy: self = .unavailable(error.description)
        case .newerVersion, .damaged, .full, .inputOutput, .interrupted, .other: self = .inputOutput(error.description)
        }
    }
}
