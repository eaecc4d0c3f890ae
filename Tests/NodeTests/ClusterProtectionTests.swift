import DecreeNode
import Testing

@Suite struct ClusterProtectionTests {
    private let all = ["a", "b", "c"]
    private let open = ClusterProtection(isInForce: false)

    @Test func authenticationIsEnforcedOnceMajorityRequiresIt() {
        let first = open.markingProtected("a", of: all)
        #expect(!first.isInForce)
        #expect(!first.markingProtected("a", of: all).isInForce)
        #expect(first.markingProtected("b", of: all).isInForce)
    }

    @Test func authenticationStaysEnforcedWhileClusterGrows() {
        #expect(open.markingProtected("a", of: ["a"]).markingProtected("b", of: all + ["d", "e"]).isInForce)
    }

    @Test func removedNodesDoNotCountTowardProtection() {
        #expect(!open.markingProtected("gone", of: all + ["gone"]).markingProtected("a", of: all).isInForce)
    }

    @Test func authenticationStaysEnforcedWhenOneNodeDropsIt() {
        #expect(all.reduce(open) { $0.markingProtected($1, of: all) }.markingUnprotected("a", of: all).isInForce)
    }

    @Test func minorityCannotReenableClusterWideAuthentication() {
        let released = all.reduce(open) { $0.markingProtected($1, of: all) }.markingUnprotected("a", of: all).markingUnprotected(
            "c", of: all)
        #expect(!released.markingProtected("b", of: all).isInForce)
        #expect(released.markingProtected("a", of: all).isInForce)
    }
}
