import Operator
import Testing

@Suite struct TimeTextTests {
    @Test(arguments: [
        "2023-11-14T22:13:20.009Z", "2023-11-14 22:13:20.009", " 2023-11-14t23:13:20,0099+01:00", "2023-11-14 16:43:20.009 -0530",
        "@1700000000.009", "2023-11-14 22:13:20.009 UTC",
    ])
    func theUsualFormsNameTheSameInstant(text: String) {
        #expect(TimeText.parse(text).map(TimeText.of) == "2023-11-14T22:13:20.009Z")
    }

    @Test(arguments: ["", "yesterday", "2023-11-14", "22:13", "2023-02-30 10:00", "2023-11-14 25:00", "1969-12-31 00:00", "4711"])
    func anythingElseIsRefused(text: String) { #expect(TimeText.parse(text) == nil) }
}
