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
 * A monitor that shows the user why a command is waiting on a node. It prints the first note after two seconds, and another whenever the reason changes. The caller must
 * close the monitor when the node has responded.
 */
public final class WaitReasonPrinter implements AutoCloseable {
  private static final int SECONDS = 2;

  /**
   * The timeout for the node's response to a query, in seconds. After the timeout, the node counts
   * as unresponsive.
   */
  private static final int SILENT_SECONDS = 5;

  private final Console console;
  private final NodeClient node;
  private final CountDownLatch answered = new CountDownLatch(1);

  private WaitReasonPrinter(Console console, NodeClient node) {
    this.console = console;
    this.node = node;
  }

  /**
   * Starts monitoring the wait. Notes are shown only to a user at a terminal, because scripts may
   * read standard error.
   */
  public static WaitReasonPrinter with(Console console, NodeClient node) {
    var patience = new WaitReasonPrinter(console, node);
    if (console.terminal() && console.isHumanReadable()) {
      Thread.ofPlatform().daemon().start(patience::printNotes);
    }
    return patience;
  }

  private void printNotes() {
    Set<String> told = new HashSet<>();
    try {
      while (!answered.await(SECONDS, TimeUnit.SECONDS)) {
        Optional<BlockedOperation> reason = reason();
        if (reason.isPresent() && answered.getCount() > 0 && told.add(reason.get().what())) {
          console.note(
              "%s%s", sentence(reason.get()), reason.get().advice().map("; "::concat).orElse(""));
        }
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Returns the reason why the most recent command is blocked. If the node does not respond, the
   * node itself is reported as the reason.
   */
  private Optional<BlockedOperation> reason() throws InterruptedException {
    var asked = new Question();
    Thread.ofPlatform().daemon().start(asked);
    if (!asked.end.await(SILENT_SECONDS, TimeUnit.SECONDS)) {
      return Optional.of(
          BlockedOperation.of("this command", "the node at %s to respond".formatted(node.socket()))
              .advising("it may still be starting; see its log"));
    }
    return asked.waiters.stream()
        .filter(waiter -> waiter.who().startsWith("the command "))
        .reduce((_, last) -> last)
        .map(WaitReasonPrinter::first);
  }

  /** Returns the root cause in a chain of waits. */
  private static BlockedOperation first(BlockedOperation waiter) {
    return waiter.because().isEmpty() ? waiter : first(waiter.because().getFirst());
  }

  private final class Question implements Runnable {
    private final CountDownLatch end = new CountDownLatch(1);
    private volatile List<BlockedOperation> waiters = List.of();

    @Override
    public void run() {
      try {
        waiters = node.ask(new NodeRequest.Why(Optional.empty()));
      } catch (IOException e) {
        // The command itself reports this failure.
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      } finally {
        end.countDown();
      }
    }
  }

  @Override
  public void close() {
    answered.countDown();
  }

  /** Returns a sentence that says what is waiting, for what, and for how long. */
  public static String sentence(BlockedOperation waiter) {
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
