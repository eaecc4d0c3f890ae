import ShardState

extension ServiceMessage {
    var comesFromLeader: Bool {
        switch self {
        case .outcome, .answer, .refused(_, _, .busy), .refused(_, _, .diskFull): true
        default: false
        }
    }
}
