import Testing

/// Tests with real processes. One process runs them one after the other, and `scripts/run-tests` starts several.
@Suite("A cluster of three processes", .serialized)
struct ClusterTests {}
