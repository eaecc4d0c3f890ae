import DecreeNode
import Testing

@Suite struct ClusterProtectionTests {
    private let all = ["a", "b", "c"]
    private let open = ClusterProtection(isInForce: false)

    @Test func authenticationIsEnforcedOnceMajorityRequiresIt() {
        let first = open.adding("a", of: all)
        #expect(!first.isInForce)
        #expect(!first.adding("a", of: all).isInForce)
        #expect(first.adding("b", of: all).isInForce)
    }

    @Test func authenticationStaysEnforcedWhileClusterGrows() {
        #expect(open.adding("a", of: ["a"]).adding("b", of: all + ["d", "e"]).isInForce)
    }

    @Test func removedNodesDoNotCountTowardProtection() { #expect(!open.adding("gone", of: all + ["gone"]).adding("a", of: all).isInForce) }

    @Test func authenticationStaysEnforcedWhenOneNodeDropsIt() {
        #expect(all.reduce(open) { $0.adding($1, of: all) }.markingUnprotected("a", of: all).isInForce)
    }

    @Test func minorityCannotReenableClusterWideAuthentication() {
        let released = all.reduce(open) { $0.adding($1, of: all) }.markingUnprotected("a", of: all).markingUnprotected("c", of: all)
        #expect(!released.adding("b", of: all).isInForce)
        #expect(released.adding("a", of: all).isInForce)
    }
}
