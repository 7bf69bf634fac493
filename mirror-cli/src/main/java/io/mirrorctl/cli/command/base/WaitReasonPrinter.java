package io.mirrorctl.cli.command.base;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.DurationFormatter;
import io.mirrorctl.node.daemon.BlockedOperation;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * A monitor that shows the user why a command is waiting on a node. It prints the reason after two
 * seconds, and again whenever the reason changes. The caller must close the monitor when the node
 * has responded.
 */
public final class WaitReasonPrinter implements AutoCloseable {
  private static final int POLL_INTERVAL_SECONDS = 2;

  /**
   * The timeout for the node's response to a query, in seconds. After the timeout, the node counts
   * as unresponsive.
   */
  private static final int QUERY_TIMEOUT_SECONDS = 5;

  private final Console console;
  private final NodeClient node;
  private final CountDownLatch responded = new CountDownLatch(1);

  private WaitReasonPrinter(Console console, NodeClient node) {
    this.console = console;
    this.node = node;
  }

  /**
   * Starts monitoring the wait. The reason is shown only to a user at a terminal, because a script
   * might be reading standard error.
   */
  public static WaitReasonPrinter start(Console console, NodeClient node) {
    var printer = new WaitReasonPrinter(console, node);
    if (console.terminal() && console.isHumanReadable()) {
      Thread.ofPlatform().daemon().start(printer::printNotes);
    }
    return printer;
  }

  private void printNotes() {
    Set<String> printed = new HashSet<>();
    try {
      while (!responded.await(POLL_INTERVAL_SECONDS, TimeUnit.SECONDS)) {
        Optional<BlockedOperation> reason = queryReason();
        if (reason.isPresent() && responded.getCount() > 0 && printed.add(reason.get().what())) {
          console.note(
              "%s%s", describe(reason.get()), reason.get().advice().map("; "::concat).orElse(""));
        }
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Returns the reason why the most recent command is blocked. If the node does not respond to the
   * query, this method reports the unresponsive node as the reason for the wait.
   */
  private Optional<BlockedOperation> queryReason() throws InterruptedException {
    var query = new WaitReasonQuery();
    Thread.ofPlatform().daemon().start(query);
    if (!query.done.await(QUERY_TIMEOUT_SECONDS, TimeUnit.SECONDS)) {
      return Optional.of(
          BlockedOperation.of("this command", "the node at %s to respond".formatted(node.socket()))
              .advising("it may still be starting; see its log"));
    }
    return query.waiters.stream()
        .filter(BlockedOperation::concernsCommand)
        .reduce((_, last) -> last)
        .map(WaitReasonPrinter::rootCause);
  }

  /** Follows a chain of blocked operations, and returns the root cause. */
  private static BlockedOperation rootCause(BlockedOperation waiter) {
    return waiter.because().isEmpty() ? waiter : rootCause(waiter.because().getFirst());
  }

  private final class WaitReasonQuery implements Runnable {
    private final CountDownLatch done = new CountDownLatch(1);
    private volatile List<BlockedOperation> waiters = List.of();

    @Override
    public void run() {
      try {
        waiters = node.call(new NodeRequest.Why(Optional.empty()));
      } catch (IOException e) {
        // The command itself reports this failure.
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      } finally {
        done.countDown();
      }
    }
  }

  @Override
  public void close() {
    responded.countDown();
  }

  /** Returns a sentence that says what is waiting, for what, and for how long. */
  public static String describe(BlockedOperation waiter) {
    String by =
        waiter
            .by()
            .filter(holder -> !waiter.what().contains(holder))
            .map(", by "::concat)
            .orElse("");
    String time =
        waiter.millis().isEmpty()
            ? ""
            : ", for %s%s"
                .formatted(
                    waiter.atLeast() ? "at least " : "",
                    DurationFormatter.text(waiter.millis().getAsLong()));
    return "%s waits for %s%s%s".formatted(waiter.who(), waiter.what(), by, time);
  }
}
