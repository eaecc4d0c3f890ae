import DecreeClient
import Testing

@Suite struct QueryErrorTests {
    @Test(arguments: [("ERROR unknown", QueryError.Code.err), ("NOPERM: no", .noperm), ("BUSY now", .busy), ("BUSYGROUP it exists", nil)])
    func errorCodeIsFirstWordOfReply(reply: String, code: QueryError.Code?) { #expect(QueryError(reply: reply).kind == .answer(code)) }
}
