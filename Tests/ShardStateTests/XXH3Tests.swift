import DecreeHashing
import Testing

@Suite struct XXH3Tests {
    /// The hashes are those of xxHash 0.8.1, on both sides of each length at which the method changes.
    @Test(arguments: [
        (0, "2d06800538d394c2"), (1, "4c5cca45d0f4811f"), (2, "bfef99d8c896945b"), (3, "5c3672947cc3ebd8"), (4, "befdf95e19ee049d"),
        (8, "5a8fa99b8d042acf"), (9, "dceaf01cdeb30649"), (16, "7e3c165f608b6e78"), (17, "c837053acc617a9d"), (32, "711572fef76bdfa"),
        (33, "7b5f0ae208dea090"), (128, "c184264a97d4e409"), (129, "5330843bce71dc0d"), (240, "5b6a4c5598f0ab73"),
        (241, "c0298e8589878ca0"), (1024, "3e0714449406185"), (1025, "b17a98ee2b83dff4"), (5000, "c45e0540bd50d675"),
    ])
    func hashesMatchReferenceAtEachLengthBoundary(count: Int, hash: String) {
        #expect(String(XXH3.of((0..<count).map { UInt8(($0 + 1) * 7 % 251) }), radix: 16) == hash)
    }
}
