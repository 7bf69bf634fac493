package io.mirrorctl.iscsi;

import io.mirrorctl.net.ProtocolViolation;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * The numbers of commands: an initiator may have {@link #SIZE} under way. Numbers wrap around.
 *
 * <p>Threading: one thread at a time takes, any may end commands and ask.
 */
final class CommandWindow {
  static final int SIZE = 128;

  /** Numbers ahead of the next one whose commands will never come; used by the one that takes. */
  private final Set<Integer> skipped = new HashSet<>();

  private volatile int expected;
  private final AtomicInteger highest;

  /**
   * @param first the number of the next command
   */
  CommandWindow(int first) {
    expected = first;
    highest = new AtomicInteger(first + SIZE - 1);
  }

  /**
   * Takes the next command, which is under way until {@link #ended}; false if it has to be ignored.
   *
   * @throws ProtocolViolation if commands before it are missing, which nobody will send any more
   */
  boolean take(int number) throws ProtocolViolation {
    int next = expected;
    if (number - next < 0 || number - highest.get() > 0) {
      return false;
    }
    if (number != next) {
      throw new ProtocolViolation(
          "received command %d, expected %d".formatted(number, Integer.toUnsignedLong(next)));
    }
    goOn(next + 1);
    return true;
  }

  /** A command in the window has not come, and never will: its initiator has given it up. */
  void skip(int number) {
    skipped.add(number);
    goOn(expected);
  }

  private void goOn(int from) {
    int next = from;
    while (!skipped.isEmpty() && skipped.remove(next)) {
      next++;
      ended();
    }
    expected = next;
  }

  /** One that was taken is answered, or never will be: there is room for another. */
  void ended() {
    highest.incrementAndGet();
  }

  int expected() {
    return expected;
  }

  int highest() {
    return highest.get();
  }
}
