package io.mirrorctl.cli.output;

import com.google.common.base.Ticker;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import java.io.PrintWriter;
import java.util.concurrent.TimeUnit;

/**
 * A display of the progress of a long operation. On a terminal, the display redraws a bar on one
 * line. If the output is not a terminal, the display prints a new line for every ten percent of
 * progress. Nothing is shown for operations that take less than 2 s.
 *
 * <p>Threading: one thread at a time.
 */
public final class ConsoleProgressBar implements AutoCloseable {
  /**
   * The line width that fits every terminal. A longer line would wrap, and each redraw would leave
   * another copy on the screen.
   */
  private static final int COLUMNS = 79;

  private static final int BAR_WIDTH = 20;
  private static final long REDRAW_INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(100);
  private static final long INITIAL_DELAY_NANOS = TimeUnit.SECONDS.toNanos(2);
  private static final String CLEAR_TO_END = "\033[K";

  private final PrintWriter out;
  private final boolean terminal;
  private final Ticker ticker;
  private long quietUntil;
  private String lastTask = "";
  private int lastTenth;
  private String shown = "";
  private String latest = "";
  private long shownAt;

  /**
   * Creates the progress display.
   *
   * @param terminal whether the output is a terminal
   */
  public ConsoleProgressBar(PrintWriter out, boolean terminal, Ticker ticker) {
    this.out = out;
    this.terminal = terminal;
    this.ticker = ticker;
    this.quietUntil = ticker.read() + INITIAL_DELAY_NANOS;
  }

  /** Disables the initial delay, so that short operations are shown too. Returns this object. */
  public ConsoleProgressBar withoutDelay() {
    quietUntil = ticker.read();
    return this;
  }

  /**
   * Updates the progress. A lower percentage than before means that the work has restarted.
   *
   * @param task the name of the work in one or two words
   * @param percent 0 to 100
   * @param details further details, such as the speed and the remaining time
   */
  public void update(String task, double percent, String details) {
    if (ticker.read() - quietUntil < 0) {
      return;
    }
    if (terminal) {
      latest = bar(percent) + TerminalTextEscaper.escape("%s, %s".formatted(task, details));
      if (shown.isEmpty() || ticker.read() - shownAt >= REDRAW_INTERVAL_NANOS) {
        draw();
      }
      return;
    }
    int tenth = (int) (percent / 10);
    if (!task.equals(lastTask) || tenth < lastTenth) {
      lastTask = task;
      lastTenth = 0;
    }
    if (tenth > lastTenth) {
      lastTenth = tenth;
      out.println(TerminalTextEscaper.escape("%s: %d %%, %s".formatted(task, 10 * tenth, details)));
      out.flush();
    }
  }

  private static String bar(double percent) {
    int filled = (int) (Math.clamp(percent, 0, 100) * BAR_WIDTH / 100);
    return "[%s%s] %3d %% "
        .formatted("#".repeat(filled), ".".repeat(BAR_WIDTH - filled), (int) percent);
  }

  private void draw() {
    String line = latest.length() > COLUMNS ? latest.substring(0, COLUMNS) : latest;
    out.print("\r" + line + CLEAR_TO_END);
    out.flush();
    shown = latest;
    shownAt = ticker.read();
  }

  /** Ends the display, whether or not the work has completed. */
  @Override
  public void close() {
    if (!shown.equals(latest)) {
      draw();
    }
    if (!shown.isEmpty()) {
      out.println();
      out.flush();
    }
  }
}
