package io.mirrorctl.cli.demo;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.targets.GeneratedSecret;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;

/**
 * A multipath client for a LUN. Each command uses the path with the fewest commands in flight. If a
 * path breaks, its unanswered command is retried on another path, as often as necessary.
 *
 * <p>Threading: safe to call from any thread. Each path executes one command at a time.
 */
final class DemoMultipathClient implements Closeable {
  /**
   * The delay before a command is retried on another path after its connection has broken. The
   * mirrorctl manual requires initiators to wait this long.
   */
  private static final Duration FAILOVER_DELAY = Duration.ofSeconds(5);

  private static final Duration RETRY_DELAY = Duration.ofMillis(100);
  private static final long TIMEOUT_MILLIS = 120_000;

  private static final int BUSY = 0x08;
  private static final int TASK_SET_FULL = 0x28;
  private static final String NOT_READY = "2/";
  private static final String UNIT_ATTENTION = "6/";

  private final List<Path> paths = new ArrayList<>();
  private final Env env;

  /** A command to execute in a session. */
  @FunctionalInterface
  private interface Command {
    DemoInitiator.CommandResult execute(DemoInitiator session) throws IOException;
  }

  /** One path to the LUN. */
  private static final class Path {
    private final InetSocketAddress portal;
    private final String target;
    private final String initiator;
    private final GeneratedSecret chap;
    private final int number;

    /**
     * The path's session, or empty if the path is down. The field is changed under the path's lock,
     * but any thread may read it.
     */
    private volatile Optional<DemoInitiator> session = Optional.empty();

    /**
     * The number of commands that are using this path. Guarded by the enclosing multipath client.
     */
    private int commands;

    Path(
        InetSocketAddress portal,
        String target,
        String initiator,
        GeneratedSecret chap,
        int number) {
      this.portal = portal;
      this.target = target;
      this.initiator = initiator;
      this.chap = chap;
      this.number = number;
    }

    /** Logs in if necessary, and returns whether the path has a session. */
    synchronized boolean open() {
      if (session.isEmpty()) {
        try {
          session = Optional.of(DemoInitiator.login(portal, target, initiator, chap, number));
        } catch (IOException e) {
          return false; // The path's head is not serving now.
        }
      }
      return true;
    }

    /**
     * Sends a command. Returns an empty result if the path had broken before the command was sent.
     */
    synchronized Optional<DemoInitiator.CommandResult> send(Command command) throws IOException {
      if (session.isEmpty()) {
        return Optional.empty();
      }
      try {
        return Optional.of(command.execute(session.get()));
      } catch (IOException e) {
        close();
        throw e;
      }
    }

    synchronized void close() throws IOException {
      if (session.isPresent()) {
        session.get().close();
        session = Optional.empty();
      }
    }
  }

  private DemoMultipathClient(Env env) {
    this.env = env;
  }

  /** Logs in at all portals, and waits until the LUN is ready on each path. */
  static DemoMultipathClient connect(
      List<InetSocketAddress> portals,
      String target,
      String initiator,
      GeneratedSecret chap,
      Env env)
      throws IOException {
    var disk = new DemoMultipathClient(env);
    try {
      for (InetSocketAddress portal : portals) {
        var path = new Path(portal, target, initiator, chap, disk.paths.size());
        disk.paths.add(path);
        disk.awaitReady(path);
      }
      return disk;
    } catch (IOException e) {
      disk.close();
      throw e;
    }
  }

  private void awaitReady(Path path) throws IOException {
    long since = env.millis();
    while (!isReady(path)) {
      pauseOrTimeOut(since, "the disk is still not ready at %s".formatted(path.portal));
    }
  }

  private static boolean isReady(Path path) {
    try {
      return path.open()
          && path.send(DemoInitiator::testUnitReady)
              .filter(DemoInitiator.CommandResult::isGood)
              .isPresent();
    } catch (IOException e) {
      return false;
    }
  }

  /** Fills the buffer from the given offset. */
  void read(long offset, ByteBuffer into) throws IOException {
    execute(session -> session.read(offset, into));
    into.position(into.limit());
  }

  /** Writes the buffer. The write is acknowledged when this method returns. */
  void write(long offset, ByteBuffer from) throws IOException {
    execute(session -> session.write(offset, from));
    from.position(from.limit());
  }

  private void execute(Command command) throws IOException {
    long since = env.millis();
    while (true) {
      Optional<DemoInitiator.CommandResult> result = tryOnce(command);
      if (result.isPresent()) {
        if (result.get().isGood()) {
          return;
        }
        if (!isTransient(result.get())) {
          throw new IOException("the disk rejected a command: " + result.get());
        }
        pauseOrTimeOut(since, "the disk still returns " + result.get());
      } else if (!ensurePath()) {
        pauseOrTimeOut(since, "no path to the disk is left");
      }
    }
  }

  /** Makes one attempt. Returns an empty result if the command must be retried on another path. */
  private Optional<DemoInitiator.CommandResult> tryOnce(Command command) throws IOException {
    Optional<Path> path = acquirePath();
    if (path.isEmpty()) {
      return Optional.empty();
    }
    try {
      return path.get().send(command);
    } catch (IOException e) {
      sleep(FAILOVER_DELAY);
      return Optional.empty();
    } finally {
      release(path.get());
    }
  }

  private synchronized Optional<Path> acquirePath() {
    Optional<Path> best =
        paths.stream()
            .filter(path -> path.session.isPresent())
            .min(Comparator.comparingInt(path -> path.commands));
    best.ifPresent(path -> path.commands++);
    return best;
  }

  private synchronized void release(Path path) {
    path.commands--;
  }

  /** Logs in again if all paths have broken. Returns false if no node accepts the login. */
  private boolean ensurePath() {
    boolean connected = paths.stream().anyMatch(path -> path.session.isPresent());
    if (!connected) {
      for (Path path : paths) {
        connected |= path.open();
      }
    }
    return connected;
  }

  private static boolean isTransient(DemoInitiator.CommandResult result) {
    return result.status() == BUSY
        || result.status() == TASK_SET_FULL
        || result.sense().startsWith(NOT_READY)
        || result.sense().startsWith(UNIT_ATTENTION);
  }

  private void pauseOrTimeOut(long since, String reason) throws IOException {
    if (env.millis() - since > TIMEOUT_MILLIS) {
      throw new IOException("%s after %d s".formatted(reason, TIMEOUT_MILLIS / 1000));
    }
    sleep(RETRY_DELAY);
  }

  private void sleep(Duration time) throws IOException {
    try {
      env.sleep(time);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
  }

  @Override
  public void close() throws IOException {
    for (Path path : paths) {
      path.close();
    }
  }
}
