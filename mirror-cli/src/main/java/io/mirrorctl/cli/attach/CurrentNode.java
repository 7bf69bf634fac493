package io.mirrorctl.cli.attach;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.VolatileDevice;
import java.io.IOException;
import java.io.InterruptedIOException;
import org.jspecify.annotations.Nullable;

/**
 * The node through which requests go now. While there is none, they wait here.
 *
 * <p>Threading: any thread.
 */
final class CurrentNode {
  /**
   * One connection to a node. A later connection has another device.
   *
   * @param way which of the ways to the array it has taken
   */
  record NodeConnection(VolatileDevice device, int way) {}

  private final String name;
  private final UnflushedData unflushed;

  /** Null while no node is connected. */
  @GuardedBy("this")
  private @Nullable NodeConnection current;

  /** Why requests fail from now on; empty if they do not. */
  @GuardedBy("this")
  private String end = "";

  CurrentNode(String name, NodeConnection first, UnflushedData unflushed) {
    this.name = name;
    this.current = first;
    this.unflushed = unflushed;
    unflushed.writtenAgain(first, WrittenAgain.NOTHING);
  }

  /** Null while no node is connected. */
  synchronized @Nullable NodeConnection peek() {
    return current;
  }

  /** Waits for a node, without limit until the {@link #end}. */
  synchronized NodeConnection await() throws IOException {
    try {
      while (current == null && end.isEmpty()) {
        wait();
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException(name + ": interrupted while no node was connected");
    }
    if (!end.isEmpty()) {
      throw new DeviceException(IoFailure.CLOSED, name + ": " + end);
    }
    return current;
  }

  /** A connection is lost; false if that was known already. */
  synchronized boolean lose(NodeConnection used) {
    boolean news = used.equals(current);
    if (news) {
      current = null;
      unflushed.lost();
    }
    return news;
  }

  /** Lets requests go on through the next node, which has all; false if nobody wants that. */
  synchronized boolean goOn(NodeConnection next, WrittenAgain again) {
    if (end.isEmpty()) {
      unflushed.writtenAgain(next, again); // may find no memory, and then the search goes on
      current = next;
      notifyAll();
    }
    return end.isEmpty();
  }

  synchronized boolean hasEnded() {
    return !end.isEmpty();
  }

  /**
   * Requests fail from now on, also those that wait.
   *
   * @return what was connected
   */
  synchronized @Nullable NodeConnection end(String why) {
    end = why;
    NodeConnection last = current;
    current = null;
    unflushed.lost();
    notifyAll();
    return last;
  }
}
