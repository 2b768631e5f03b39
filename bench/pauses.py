"""A publisher and a consumer that keep a queue moving, and measure how long it stood still."""
import threading
import time
from collections.abc import Callable
from typing import Any

PACE, WITHIN = 0.002, 60


class pulse:
    """Each has one message under way at a time, so a backlog stays. A nack, a cancel or a close ends the measurement."""

    def __init__(self, node: Any, queue: str) -> None:
        self.queue, self.failure, self.over = queue, None, threading.Event()
        self.times = {"confirms": [], "deliveries": []}
        self.threads = [threading.Thread(target=self._run, args=(node, work), daemon=True) for work in (self._publish, self._consume)]
        for each in self.threads:
            each.start()

    def _run(self, node, work):
        try:
            with node.connect() as connection:
                work(connection.channel())
        except Exception as error:  # Whatever it is, the measurement has to hear of it.
            self.failure = error

    def _publish(self, channel):
        channel.call("confirm.select")
        while not self.over.is_set() or self.threads[1].is_alive():
            channel.publish("", self.queue, bytes(100), delivery_mode=2)
            channel.confirm(timeout=WITHIN)
            self.times["confirms"].append(time.monotonic())
            time.sleep(PACE)

    def _consume(self, channel):
        channel.call("basic.qos", prefetch_count=1)
        channel.consume(self.queue)
        while not self.over.wait(PACE):
            came = channel.wait("basic.deliver", "basic.cancel", timeout=WITHIN)
            if came.name == "basic.cancel":
                raise AssertionError("the consumer was cancelled")
            self.times["deliveries"].append(time.monotonic())
            channel.send("basic.ack", delivery_tag=came.delivery_tag)

    def _go_on(self, count):
        goals = [(times, len(times) + count) for times in self.times.values()]
        while any(len(times) < goal for times, goal in goals):
            if self.failure:
                raise self.failure
            time.sleep(0.02)

    def pauses_of(self, action: Callable[[], object]) -> dict[str, float]:
        """Gives the longest time without a confirm and without a delivery, from the action until 100 more of each have come."""
        try:
            self._go_on(30)
            since = time.monotonic()
            action()
            self._go_on(100)
        finally:
            self.over.set()
            for each in self.threads:
                each.join()
        return {what: max(later - earlier for earlier, later in zip(times, times[1:]) if later > since) for what, times in self.times.items()}
