package io.mirrorctl.iscsi;

import io.mirrorctl.net.ProtocolViolation;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * The window of iSCSI command sequence numbers, which allows an initiator to have {@link #SIZE}
 * commands in flight. The numbers wrap around.
 *
 * <p>Threading: only one thread at a time may accept commands; any thread may end commands and
 * query the window.
 */
final class CommandWindow {
  static final int SIZE = 128;

  /**
   * The sequence numbers of commands that will never arrive. All numbers in the set are higher than
   * the next expected number. Only the thread that accepts commands uses this set.
   */
  private final Set<Integer> skipped = new HashSet<>();

  private volatile int expCmdSn;
  private final AtomicInteger maxCmdSn;

  /**
   * Creates a window.
   *
   * @param first the number of the next command
   */
  CommandWindow(int first) {
    expCmdSn = first;
    maxCmdSn = new AtomicInteger(first + SIZE - 1);
  }

  /**
   * Accepts the next command. The command counts as in flight until {@link #onCommandEnded} is
   * called. Returns false if the command must be ignored.
   *
   * @throws ProtocolViolation if commands with earlier sequence numbers have not arrived; the
   *     initiator will never send those commands
   */
  boolean accept(int cmdSn) throws ProtocolViolation {
    int next = expCmdSn;
    if (cmdSn - next < 0 || cmdSn - maxCmdSn.get() > 0) {
      return false;
    }
    if (cmdSn != next) {
      throw new ProtocolViolation(
          "received command %d, expected %d".formatted(cmdSn, Integer.toUnsignedLong(next)));
    }
    advance(next + 1);
    return true;
  }

  /**
   * Skips the sequence number of a command that the initiator has abandoned. The number is inside
   * the window, but the command will never arrive.
   */
  void skip(int cmdSn) {
    skipped.add(cmdSn);
    advance(expCmdSn);
  }

  private void advance(int from) {
    int next = from;
    while (!skipped.isEmpty() && skipped.remove(next)) {
      next++;
      onCommandEnded();
    }
    expCmdSn = next;
  }

  /**
   * Widens the window by one command. Called when an accepted command has been answered or has
   * ended without a response.
   */
  void onCommandEnded() {
    maxCmdSn.incrementAndGet();
  }

  int expCmdSn() {
    return expCmdSn;
  }

  int maxCmdSn() {
    return maxCmdSn.get();
  }
}
