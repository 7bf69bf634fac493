package io.mirrorctl.nbd.client;

import io.mirrorctl.core.TestTimeout;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;

/** A server script that blocks matching requests until {@link #open} is called. */
final class Gate implements FakeServer.Script {
  private final Predicate<FakeServer.Request> held;
  private final CountDownLatch reached;
  private final CountDownLatch opened = new CountDownLatch(1);

  /**
   * Creates a closed gate.
   *
   * @param count how many requests {@link #awaitReached} waits for
   */
  Gate(int count, Predicate<FakeServer.Request> held) {
    this.held = held;
    this.reached = new CountDownLatch(count);
  }

  static Gate forOne(int command) {
    return new Gate(1, request -> request.command() == command);
  }

  @Override
  public boolean handle(FakeServer.Request request, FakeServer.ReplyWriter out) throws Exception {
    if (held.test(request)) {
      reached.countDown();
      opened.await();
    }
    return false;
  }

  /** Waits until the configured number of requests are blocked. */
  void awaitReached() throws InterruptedException {
    if (!reached.await(TestTimeout.SECONDS, TimeUnit.SECONDS)) {
      throw new AssertionError("the request did not come");
    }
  }

  void open() {
    opened.countDown();
  }
}
