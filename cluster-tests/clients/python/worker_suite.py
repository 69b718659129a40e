"""`hikyaku worker` with a handler under awslambdaric, and with an HTTP service."""

import base64
import os
import re
import signal
import sys
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from boto3_support import ENDPOINT, fresh_fifo_queue, fresh_queue, receive, send, sqs
from harness import free_port
from worker_support import BINARY, HERE, LAMBDA, Service, WorkerTest, counts, fill, get, is_running, with_dead_letters

# The tests mostly wait, so several run at once.
CONCURRENT_TESTS = 6

CUSTOM_RUNTIME = ["--", sys.executable, str(HERE / "worker_runtime.py")]

NUMBERS = [str(number) for number in range(12)]


def text(value):
    return {"DataType": "String", "StringValue": value}


def bodies_of(queue):
    return sorted(message["Body"] for message in receive(queue))


class Lambda(WorkerTest):
    def test_the_example_of_the_manual(self):
        page = (HERE.parents[2] / "docs/worker.md").read_text()
        blocks = dict(re.findall(r"^```(\w+)[^\n]*\n(.*?)^```", page, re.MULTILINE | re.DOTALL))
        (self.folder / "app.py").write_text(blocks["python"])
        (self.folder / "hikyaku").symlink_to(BINARY)
        script = (
            blocks["sh"].replace("http://127.0.0.1:9324", ENDPOINT).replace("hikyaku worker", "exec hikyaku worker")
        )
        worker = self.spawn("bash", "-ec", script, PATH=f"{self.folder}:{os.environ['PATH']}")
        self.until(lambda: re.search(r"shipping order.*7", self.log()))
        marks = ["KUBERNETES_SERVICE_HOST" in os.environ, *map(os.path.exists, ["/.dockerenv", "/run/.containerenv"])]
        self.assertRegex(self.log(), f"{'INFO' if any(marks) else 'WARN'}.*Runtime API has no authentication")
        self.until_empty(sqs.get_queue_url(QueueName="shipments")["QueueUrl"])
        worker.send_signal(signal.SIGINT)
        self.assert_exit(worker, 0)

    def test_a_handler_may_use_huge_pages(self):
        handler = ["--", "sh", "-c", "grep THP_enabled /proc/self/status; exec sleep 600"]
        self.worker(fresh_queue(), "--concurrency 1", handler)
        self.until(lambda: re.search(r"THP_enabled:\s+\d", self.log()))
        self.assertRegex(self.log(), r"THP_enabled:\s+1")

    def test_large_bodies_and_binary_attributes_arrive_in_events_of_limited_size(self):
        queue, dead = with_dead_letters(1)
        # Each is 2 MiB in JSON, so two fit into an event.
        large = ['"' * (2**20 - 1) + digit for digit in "123"]
        fill(queue, large)
        send(queue, "飛脚", MessageAttributes={"b": {"DataType": "Binary", "BinaryValue": b"\0\xff"}})
        self.worker(queue, "--batch-size 4 --batch-window 5 --timeout 100")
        self.until_empty(queue)
        self.assertTrue(sorted(body for batch in self.batches() for body in batch) == [*large, "飛脚"])
        self.assertEqual(max(sum(len(body) > 2 for body in batch) for batch in self.batches()), 2)
        invocations = self.notes("invocations")
        record = next(it for invocation in invocations for it in invocation["records"] if it["body"] == "飛脚")
        self.assertEqual(base64.b64decode(record["messageAttributes"]["b"]["binaryValue"]), b"\0\xff")
        self.assertTrue(0 < invocations[0]["remaining_ms"] <= 100_000)
        self.assertEqual(counts(dead), (0, 0))

    def test_a_batch_closes_at_its_size_or_at_the_end_of_its_window(self):
        queue = fresh_queue()
        fill(queue, NUMBERS + NUMBERS)
        self.worker(queue, "--batch-size 15 --batch-window 2 --concurrency 2")
        self.until_empty(queue)
        self.assertEqual(sorted(map(len, self.batches())), [9, 15])

    def test_large_batches_need_no_window_and_survive_the_removal_of_their_option(self):
        # The next request that is too large is a delete, or else a receive.
        for count in (30, 3):
            (self.folder / "proceed").unlink(missing_ok=True)
            queue = fresh_queue(**{"Hikyaku.MaximumBatchSize": "100"})
            fill(queue, ["wait"] * count)
            self.worker(queue, "--batch-size 50")
            self.until(lambda count=count: ["wait"] * count in self.batches())
            sqs.set_queue_attributes(QueueUrl=queue, Attributes={"Hikyaku.MaximumBatchSize": ""})
            fill(queue, NUMBERS)
            (self.folder / "proceed").touch()
            self.until_empty(queue)
        self.assertEqual(list(map(len, self.batches())), [30, 10, 2, 3, 10, 2])

    def test_only_reported_failures_stay_unless_they_are_ignored(self):
        for flags, failed in [("", ["fail"]), ("--ignore-batch-item-failures", [])]:
            queue, dead = with_dead_letters(1)
            fill(queue, ["a", "fail", "b"])
            self.worker(queue, f"--error-visibility-timeout 0 {flags}")
            self.until_empty(queue)
            self.until(lambda dead=dead, failed=failed: bodies_of(dead) == failed)

    def test_messages_on_which_the_handler_throws_hangs_or_exits_become_dead_letters(self):
        queue, dead = with_dead_letters(1)
        fill(queue, ["throw", "hang", "a", "exit", "b"])
        self.worker(queue, "--batch-size 1 --timeout 2 --error-visibility-timeout 0")
        self.until(lambda: counts(dead) == (3, 0) and counts(queue) == (0, 0))
        self.assertEqual(bodies_of(dead), ["exit", "hang", "throw"])
        self.until(lambda: not any(map(is_running, self.notes("starts")[:2] + self.notes("children"))))
        self.assertIn("the handler reported ValueError", self.log())

    def test_a_poison_message_does_not_take_its_batch_along(self):
        queue, dead = with_dead_letters(2)
        fill(queue, ["exit", "a", "b", "c"])
        self.worker(queue, "--error-visibility-timeout 0")
        self.until(lambda: counts(dead) == (1, 0) and counts(queue) == (0, 0))
        self.assertEqual(bodies_of(dead), ["exit"])

    def test_a_fifo_group_waits_behind_its_failed_message(self):
        queue = fresh_fifo_queue(ContentBasedDeduplication="true")
        for group, body in [("a", "first"), ("a", "fail once"), ("a", "last"), ("b", "other")]:
            send(queue, body, MessageGroupId=group)
        self.worker(queue, "--error-visibility-timeout 0")
        self.until_empty(queue)
        self.assertEqual(self.batches()[1:], [["fail once", "last"]])

    def test_a_failed_message_keeps_the_visibility_timeout_that_was_set_during_its_invocation(self):
        queue = fresh_queue(VisibilityTimeout="18")
        fill(queue, ["fail", "fail once", "wait"])
        self.worker(queue, "--timeout 17")
        self.until(self.batches)
        (record,) = [record for record in self.notes("invocations")[0]["records"] if record["body"] == "fail"]
        sqs.change_message_visibility(QueueUrl=queue, ReceiptHandle=record["receiptHandle"], VisibilityTimeout=600)
        # Outside an invocation, an extension is due after 6 s.
        self.assertEqual(receive(queue, WaitTimeSeconds=7), [])
        (self.folder / "proceed").touch()
        self.until(lambda: len(self.batches()) > 1 and counts(queue) == (0, 1))
        self.assertEqual(sum(batch.count("fail") for batch in self.batches()), 1)

    def test_variables_of_the_worker_replace_those_of_lambda_but_not_its_endpoint(self):
        other = f"http://127.0.0.1:{free_port()}"
        kept = {"_HANDLER": "own.handler", "TZ": "Asia/Tokyo", "AWS_ENDPOINT_URL_SNS": other}
        self.inherited |= {**kept, "AWS_ENDPOINT_URL_SQS": other}
        script = "import os, signal, worker_handler; worker_handler.note('variables', dict(os.environ)); signal.pause()"
        self.worker(fresh_queue(), "--concurrency 1", ["--", sys.executable, "-c", script])
        self.until(lambda: self.notes("variables"))
        expected = {**kept, "AWS_ENDPOINT_URL_SQS": ENDPOINT, "LAMBDA_TASK_ROOT": str(self.folder.resolve())}
        self.assertEqual({name: self.notes("variables")[0].get(name) for name in expected}, expected)

    def test_a_flag_points_eventbridge_and_scheduler_here_and_a_warning_names_it(self):
        script = "import os, signal, worker_handler; worker_handler.note('variables', dict(os.environ)); signal.pause()"
        self.inherited |= {"AWS_ENDPOINT_URL": "", "AWS_ENDPOINT_URL_EVENTBRIDGE": "", "AWS_ENDPOINT_URL_SCHEDULER": ""}
        self.worker(fresh_queue(), "--concurrency 1 --with-events", ["--", sys.executable, "-c", script])
        self.until(lambda: self.notes("variables"))
        endpoints = [self.notes("variables")[0][f"AWS_ENDPOINT_URL_{name}"] for name in ("EVENTBRIDGE", "SCHEDULER")]
        self.assertEqual(endpoints, [ENDPOINT, ENDPOINT])
        self.assertNotIn("would go to AWS", self.log())
        self.worker(fresh_queue())
        self.until(lambda: "would go to AWS; --with-events" in self.log())

    def test_probes_and_metrics_follow_the_handler(self):
        (queue, _), address = with_dead_letters(1), f"127.0.0.1:{free_port()}"
        fill(queue, ["a", "fail", "exit", "wait"])
        (self.folder / "broken").touch()
        worker = self.worker(queue, f"--batch-size 1 --metrics-listen {address}")
        self.until(lambda: get(f"http://{address}/readyz") == (503, "the handler is starting or down\n"))
        self.assertEqual(get(f"http://{address}/livez")[0], 200)
        self.assert_exit(self.worker(queue, f"--metrics-listen {address}"), 1)
        (self.folder / "broken").unlink()
        self.until(lambda: ["wait"] in self.batches())
        self.assertEqual(get(f"http://{address}/readyz")[0], 200)
        metrics = re.findall(r"^hikyaku_worker_(\w+) (\d+)$", get(f"http://{address}/metrics")[1], re.MULTILINE)
        gauges = {"endpoint_up": "1", "handler_up": "1", "invocations_running": "1", "messages_held": "0"}
        self.assertEqual(dict(metrics), {**gauges, "processed_total": "1", "failed_total": "2", "crashes_total": "1"})
        worker.terminate()
        self.until(lambda: get(f"http://{address}/readyz") == (503, "shutting down\n"))

    def test_a_running_batch_stays_invisible_and_finishes_after_sigterm(self):
        queue = fresh_queue(VisibilityTimeout="3")
        fill(queue, ["wait"])
        worker = self.worker(queue)
        self.until(self.batches)
        worker.terminate()
        self.assertEqual(receive(queue, WaitTimeSeconds=4), [])
        fill(queue, ["later"])
        (self.folder / "proceed").touch()
        self.assert_exit(worker, 0)
        self.assertEqual((self.batches(), counts(queue)), ([["wait"]], (1, 0)))
        self.assertFalse(any(map(is_running, self.notes("starts"))))

    def test_sigterm_delivers_a_batch_that_is_being_gathered(self):
        queue = fresh_queue(VisibilityTimeout="600")
        fill(queue, ["a"])
        worker = self.worker(queue, "--batch-window 300")
        self.until(lambda: counts(queue) == (0, 1))
        worker.terminate()
        self.assert_exit(worker, 0)
        self.assertEqual((self.batches(), counts(queue)), ([["a"]], (0, 0)))

    def test_no_process_outlives_a_worker_that_is_forced_to_stop(self):
        for number, code, expected in [(signal.SIGTERM, 1, (1, 0)), (signal.SIGKILL, -signal.SIGKILL, (0, 1))]:
            queue, children = fresh_queue(VisibilityTimeout="600"), self.notes("children")
            fill(queue, ["hang"])
            worker = self.worker(queue, "--shutdown-timeout 0")
            self.until(lambda before=children: self.notes("children") != before)
            worker.send_signal(number)
            self.assert_exit(worker, code)
            self.until(lambda: not any(map(is_running, self.notes("starts") + self.notes("children"))))
            self.assertEqual(counts(queue), expected)

    def test_an_init_error_makes_no_dead_letters(self):
        queue, dead = with_dead_letters(1)
        fill(queue, NUMBERS)
        (self.folder / "broken").touch()
        self.worker(queue, "--error-visibility-timeout 0")
        self.until(lambda: self.log().count("initialization failed") >= 2)
        self.assertEqual(counts(queue), (12, 0))
        (self.folder / "broken").unlink()
        self.until_empty(queue)
        self.assertEqual(counts(dead), (0, 0))

    def test_mistakes_end_the_worker_with_their_cause(self):
        queue = fresh_fifo_queue()
        for name, flags, handler, code, cause in [
            ("no-such-queue", "", LAMBDA, 1, 'GetQueueUrl failed for queue "no-such-queue"'),
            (queue, "", ["--", "no-such-program"], 1, 'cannot run "no-such-program"'),
            (queue, "--batch-size 11", LAMBDA, 2, "a receive returns at most 10 messages"),
            (queue, "--batch-window 1", LAMBDA, 2, "cannot be used with a FIFO queue"),
            (queue, "", ["--url", "127.0.0.1:1"], 2, "invalid --url"),
        ]:
            self.assert_exit(self.worker(name, flags, handler), code)
            self.assertIn(cause, self.log())
        other = Service(lambda _: 405).listen().url.partition("/jobs")[0]
        self.assert_exit(self.worker(queue, endpoint=other), 1)
        self.assertIn("not an SQS endpoint (HTTP 405)", self.log())

    def test_only_a_valid_response_to_the_current_invocation_deletes(self):
        queue, dead = with_dead_letters(1)
        fill(queue, ["trailer", "too large", "not json", "wrong id"])
        self.worker(queue, "--batch-size 1 --concurrency 1 --error-visibility-timeout 0", CUSTOM_RUNTIME)
        self.until(lambda: counts(dead) == (3, 0) and counts(queue) == (0, 0))
        self.assertEqual(bodies_of(dead), ["not json", "too large", "trailer"])
        self.until(lambda: self.notes("statuses") == [202, 413, 202, 400, 202])


class Http(WorkerTest):
    def test_messages_are_posted_as_by_sqsd_and_only_200_deletes(self):
        queue, dead = with_dead_letters(1)
        attributes = {"Colour": text("青"), "split": text("a\r\nX-Injected: 1"), "large": text("x" * 100_000)}
        message_id = send(queue, "200", MessageAttributes=attributes)["MessageId"]
        fill(queue, ["204", "302", "500"])
        service = Service(int).listen()
        self.worker(queue.rpartition("/")[2], "--error-visibility-timeout 0", ["--url", service.url])
        self.until(lambda: counts(dead) == (3, 0) and counts(queue) == (0, 0))
        self.assertIn("omitted attributes", self.log())
        (request,) = [request for request in service.requests if request.body == "200"]
        headers = dict(request.headers)
        self.assertRegex(headers.pop("X-Aws-Sqsd-First-Received-At"), r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$")
        for name in ["Host", "Connection", "Content-Length", "X-Aws-Sqsd-Sender-Id"]:
            del headers[name]
        expected = {
            "User-Agent": "aws-sqsd/1.1",
            "Content-Type": "application/json",
            "X-Aws-Sqsd-Msgid": message_id,
            "X-Aws-Sqsd-Queue": queue.rpartition("/")[2],
            "X-Aws-Sqsd-Receive-Count": "1",
            "X-Aws-Sqsd-Attr-Colour": "青".encode().decode("latin-1"),
        }
        self.assertEqual((request.path, headers), ("/jobs?a=1", expected))

    def test_a_closed_port_and_a_failing_proxy_make_no_dead_letters(self):
        queue, dead = with_dead_letters(1)
        fill(queue, NUMBERS)
        service = Service(lambda body: 502 + int(body) % 2)
        self.worker(queue, "--concurrency 2 --error-visibility-timeout 0", ["--url", service.url])
        self.until(lambda: self.log().count("waiting for the handler") >= 2)
        self.assertEqual(counts(queue), (12, 0))
        service.listen()
        self.until(lambda: len(service.requests) >= 5)
        service.status = lambda _: 200
        self.until_empty(queue)
        self.assertEqual(counts(dead), (0, 0))

    def test_a_tcp_proxy_that_loses_its_service_fails_only_the_current_message(self):
        queue, dead = with_dead_letters(1)
        fill(queue, NUMBERS)
        service = Service(lambda _: 200)
        service.verify_request = lambda *_: not service.requests
        self.worker(queue, "--concurrency 1 --error-visibility-timeout 0", ["--url", service.listen().url])
        self.until(lambda: "closes connections" in self.log())
        service.verify_request = lambda *_: True
        self.until(lambda: counts(dead) == (1, 0) and counts(queue) == (0, 0))
        self.assertEqual(len(service.requests), 11)

    def test_an_overloaded_service_gets_few_extra_requests_and_makes_no_dead_letters(self):
        for fifo, rejection in [(False, 503), (True, 429)]:
            queue, dead = with_dead_letters(1, fifo)
            for number in range(60):
                order = {"MessageGroupId": str(number % 20), "MessageDeduplicationId": str(number)}
                send(queue, str(number), **(order if fifo else {}))
            capacity, accepted = threading.Semaphore(4), []

            def status(body, capacity=capacity, accepted=accepted, rejection=rejection):
                if not capacity.acquire(blocking=False):
                    return rejection
                accepted.append(int(body))
                time.sleep(0.1)
                capacity.release()
                return 200

            service = Service(status).listen()
            self.worker(queue, "--error-visibility-timeout 0", ["--url", service.url])
            self.until_empty(queue)
            self.assertEqual(sorted(accepted), list(range(60)))
            self.assertEqual(counts(dead), (0, 0))
            self.assertLess(len(service.requests), 180)
            if fifo:
                for group in range(20):
                    self.assertEqual([it for it in accepted if it % 20 == group], [group, group + 20, group + 40])
        self.assertLess(self.log().count("WARN"), 15)

    def test_a_message_that_is_always_rejected_becomes_a_dead_letter(self):
        queue, dead = with_dead_letters(1)
        fill(queue, ["503"] + ["200"] * 12)
        self.worker(queue, "--concurrency 1 --error-visibility-timeout 0", ["--url", Service(int).listen().url])
        self.until(lambda: counts(dead) == (1, 0) and counts(queue) == (0, 0))
        self.assertEqual(bodies_of(dead), ["503"])

    def test_a_run_of_timeouts_does_not_block_its_fifo_group(self):
        queue, dead = with_dead_letters(1, fifo=True)
        for number, body in enumerate(["504"] * 4 + ["200"]):
            send(queue, body, MessageGroupId="a", MessageDeduplicationId=str(number))
        self.worker(queue, "--error-visibility-timeout 0", ["--url", Service(int).listen().url])
        self.until(lambda: counts(dead) == (4, 0) and counts(queue) == (0, 0))

    def test_a_missing_ca_file_is_named(self):
        command = [BINARY, "worker", fresh_queue(), "--endpoint-url", ENDPOINT]
        self.spawn(*command, "--url", f"https://127.0.0.1:{free_port()}", SSL_CERT_FILE="missing.pem")
        self.until(lambda: re.search(r"invalid SSL_CERT_FILE.*missing\.pem", self.log()))

    def test_fifo_groups_keep_their_order_through_failures(self):
        queue = fresh_fifo_queue(ContentBasedDeduplication="true")
        for number in NUMBERS:
            send(queue, number, MessageGroupId=str(int(number) % 2))
        failures = {"2": 503, "5": 500}
        service = Service(lambda body: failures.pop(body, 200)).listen()
        self.worker(queue, "--error-visibility-timeout 0", ["--url", service.url])
        self.until_empty(queue)
        seen = sorted((int(request.body) for request in service.requests), key=lambda number: number % 2)
        self.assertEqual(seen, [0, 2, 2, 4, 6, 8, 10, 1, 3, 5, 5, 7, 9, 11])

    def test_the_worker_outlasts_a_crash_of_the_server_but_not_its_queue(self):
        address = f"127.0.0.1:{free_port()}"
        endpoint = f"http://{address}"

        def start_server():
            return self.spawn(BINARY, "dev", "--listen", address, "--data-dir", "data")

        def run(*arguments):
            self.until(lambda: self.spawn(BINARY, *arguments, "--endpoint-url", endpoint).wait() == 0)

        server = start_server()
        run("queue", "create", "jobs", "VisibilityTimeout=3")
        run("send", "jobs", "before")
        service = Service(lambda body: (body == "before" and server.kill(), 200)[1]).listen()
        probes = f"127.0.0.1:{free_port()}"
        worker = self.worker("jobs", f"--metrics-listen {probes}", ["--url", service.url], endpoint)
        self.until(lambda: "SQS request failed" in self.log())
        server.wait()
        self.assertEqual(get(f"http://{probes}/readyz"), (503, "the SQS endpoint is unavailable\n"))
        start_server()
        run("send", "jobs", "after")
        self.until(lambda: "after" in [request.body for request in service.requests])
        run("queue", "delete", "jobs", "--yes")
        self.assert_exit(worker, 1)
        self.assertIn("NonExistentQueue", self.log())


class ConcurrentSuite(unittest.BaseTestSuite):
    def run(self, result):
        with ThreadPoolExecutor(CONCURRENT_TESTS) as pool:
            list(pool.map(lambda test: test(result), self))
        return result


def load_tests(_loader, classes, _pattern):
    return ConcurrentSuite(test for tests in classes for test in tests)


if __name__ == "__main__":
    unittest.main()
