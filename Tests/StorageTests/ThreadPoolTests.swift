import DecreePaxos
import DecreeStorage
import Dispatch
import Synchronization
import Testing

@Suite struct ThreadPoolTests {
    private final class Record: Sendable {
        private let state = Mutex<(numbers: [Int], atWork: Int, most: Int)>(([], 0, 0))
        var numbers: [Int] { state.withLock { $0.numbers } }
        var concurrentMax: Int { state.withLock { $0.most } }

        func begin() {
            state.withLock {
                $0.atWork += 1
                $0.most = max($0.most, $0.atWork)
            }
        }

        func end(_ number: Int) {
            state.withLock {
                $0.atWork -= 1
                $0.numbers.append(number)
            }
        }
    }

    private let timer: SerialThread
    private let pool: ThreadPool

    init() throws {
        timer = try SerialThread(name: "timer")
        pool = try ThreadPool(name: "test", threadsMax: 3, timerThread: timer)
    }

    private func stop(_ queues: [SerialQueue]) {
        for queue in queues { queue.stop() }
        pool.stop()
        timer.stop()
    }

    @Test func eachQueueKeepsItsOrder() {
        let queues = (0..<50).map { _ in SerialQueue(pool) }
        let records = queues.map { _ in Record() }
        let all = Record()
        for number in 0..<200 {
            for (queue, record) in zip(queues, records) {
                queue.enqueue {
                    all.begin()
                    record.begin()
                    record.end(number)
                    all.end(number)
                }
            }
        }
        stop(queues)
        for record in records {
            #expect(record.numbers == Array(0..<200))
            #expect(record.concurrentMax == 1)
        }
        #expect(all.numbers.count == 50 * 200)
        #expect(all.concurrentMax <= 3)
    }

    /// A queue that waits for its disk holds up one thread, and no other queue.
    @Test func blockedQueueDoesNotBlockOtherQueues() {
        let (first, second) = (SerialQueue(pool), SerialQueue(pool))
        let mayGoOn = DispatchSemaphore(value: 0)
        let record = Record()
        first.enqueue {
            mayGoOn.wait()
            record.end(2)
        }
        second.enqueue {
            record.end(1)
            mayGoOn.signal()
        }
        stop([first, second])
        #expect(record.numbers == [1, 2])
    }

    @Test func delayedWorkRunsWhenDueAndIsDroppedAtStop() {
        let queue = SerialQueue(pool)
        let record = Record()
        let done = DispatchSemaphore(value: 0)
        queue.enqueue(after: .milliseconds(1)) {
            record.end(1)
            done.signal()
        }
        queue.enqueue(after: .milliseconds(3_600_000)) { record.end(2) }
        done.wait()
        stop([queue])
        queue.enqueue { record.end(3) }
        #expect(record.numbers == [1])
    }

    @Test func runIfIdleRunsInlineOnlyWhileTheQueueIsEmpty() {
        let (queue, record, gate) = (SerialQueue(pool), Record(), DispatchSemaphore(value: 0))
        let hasRun = queue.runIfIdle {
            queue.enqueue {
                record.end(2)
                gate.wait()
            }
            record.end(1)
            return true
        }
        let hasOvertaken = queue.runIfIdle { true }
        gate.signal()
        stop([queue])
        #expect(hasRun && !hasOvertaken)
        #expect(record.numbers == [1, 2])
    }
}
