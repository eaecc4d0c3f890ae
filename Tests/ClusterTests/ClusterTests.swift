import Testing

/// Tests with real processes. They run one after the other, since each of them loads the whole machine.
@Suite("A cluster of three processes", .serialized)
struct ClusterTests {}
