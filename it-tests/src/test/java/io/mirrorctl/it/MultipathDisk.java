package io.mirrorctl.it;

import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.it.LibiscsiSession.Response;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * A multipath client for LUN 0 of a target, which behaves like Linux multipath. It uses either the
 * best available path or the first working path. If a path does not respond or its LUN is not
 * ready, the command is retried on another path, as often as necessary.
 *
 * <p>Only one request is in flight at a time; the others wait.
 */
final class MultipathDisk implements RawDisk {
  private static final Duration COMMAND_TIMEOUT = Duration.ofSeconds(5);

  /**
   * The delay between the loss of a connection and the retry of its command on another path, as the
   * manual recommends for initiators.
   */
  private static final Duration FAILOVER_DELAY = Duration.ofSeconds(5);

  private static final Duration RETRY_DELAY = Duration.ofMillis(100);

  private static final int BUSY = 0x08;
  private static final int TASK_SET_FULL = 0x28;
  private static final String UNIT_ATTENTION = "6/";
  private static final String NOT_READY = "2/";
  private static final String TRANSITIONING = "2/040a";

  private static final String MISCOMPARE = "e/1d00";

  /** The sense code for a command that must not be retried, because it may have been executed. */
  private static final String UNKNOWN_OUTCOME = "4/4400";

  private static final int PORT_GROUP = 0x15;
  private static final int UNUSABLE = 0xf;

  private final boolean usesAlua;
  private final List<Path> paths = new ArrayList<>();
  private Path current;
  private Path last;
  private volatile boolean closed;
  private final AtomicInteger pathSwitches = new AtomicInteger();
  private int blockSize;
  private long size;

  /** One path to the target, with its session if it has one. */
  private static final class Path {
    private final String portal;
    private final String target;
    private final String initiator;
    private final int isid;
    private LibiscsiSession session;

    private Path(String portal, String target, String initiator, int isid) {
      this.portal = portal;
      this.target = target;
      this.initiator = initiator;
      this.isid = isid;
    }

    /** Sends a command, after consuming any pending unit attentions. */
    private Response send(String cdb, byte[] out, int inLength) throws IOException {
      if (session == null) {
        session = LibiscsiSession.login(portal, target, initiator, isid, COMMAND_TIMEOUT);
      }
      try {
        Response response;
        do {
          response = session.command(0, cdb, out, inLength);
        } while (response.sense().startsWith(UNIT_ATTENTION));
        return response;
      } catch (IOException e) {
        session = null;
        throw e;
      }
    }

    private ByteBuffer query(String cdb) throws IOException {
      return send(cdb, new byte[0], 4096).data();
    }

    private boolean isReady() throws IOException {
      return send("00 00000000 00", new byte[0], 0).status() == RawIscsi.GOOD;
    }

    /**
     * Returns the access state of the path's port group, or the best state if the target has no
     * port groups.
     */
    private int state() throws IOException {
      ByteBuffer groups = query("a3 0a 00000000 00001000 00 00");
      int own = group(query("12 01 83 1000 00"));
      for (int at = 4; at < groups.limit(); at += 8 + 4 * groups.get(at + 7)) {
        if (groups.getShort(at + 2) == own) {
          return groups.get(at) & 0xf;
        }
      }
      return 0;
    }

    /** Returns the port group from the LUN's designators. */
    private static int group(ByteBuffer page) {
      for (int at = 4; at + 8 <= page.limit(); at += 4 + page.get(at + 3)) {
        if ((page.get(at + 1) & 0x3f) == PORT_GROUP) {
          return page.getShort(at + 6);
        }
      }
      throw new AssertionError("the LUN does not say in which port group the path is");
    }
  }

  private MultipathDisk(boolean usesAlua) {
    this.usesAlua = usesAlua;
  }

  /**
   * Connects to the LUN, and uses the path that the target prefers.
   *
   * @param isid the ISID of the first path; the other paths use the following values
   */
  static MultipathDisk connect(List<String> portals, String target, String initiator, int isid)
      throws IOException {
    return connect(new MultipathDisk(true), portals, target, initiator, isid);
  }

  /** Connects to the LUN, and uses the first working path regardless of the target's preference. */
  static MultipathDisk connectInOrder(
      List<String> portals, String target, String initiator, int isid) throws IOException {
    return connect(new MultipathDisk(false), portals, target, initiator, isid);
  }

  private static MultipathDisk connect(
      MultipathDisk disk, List<String> portals, String target, String initiator, int isid)
      throws IOException {
    for (String portal : portals) {
      disk.paths.add(new Path(portal, target, initiator, isid + disk.paths.size()));
    }
    ByteBuffer capacity =
        disk.command("9e 10 0000000000000000 00000020 00 00", new byte[0], 32).data();
    disk.blockSize = capacity.getInt(8);
    disk.size = (capacity.getLong(0) + 1) * disk.blockSize;
    return disk;
  }

  /** Returns the number of path switches so far. */
  int pathSwitches() {
    return pathSwitches.get();
  }

  /**
   * Sends an arbitrary command to the LUN; see {@link LibiscsiSession#command}.
   *
   * @return the final response, which is never a unit attention or a request to retry later or on
   *     another path
   */
  synchronized Response command(String cdb, byte[] out, int inLength) throws IOException {
    long end = System.nanoTime() + TestTimeout.AFTER.toNanos();
    while (!closed && System.nanoTime() - end < 0) {
      if (current == null && !selectPath()) {
        sleep(RETRY_DELAY);
        continue;
      }
      try {
        Response response = current.send(cdb, out, inLength);
        if (shouldRetry(response)) {
          sleep(RETRY_DELAY);
        } else if (response.sense().startsWith(NOT_READY)) {
          current = null;
        } else {
          return response;
        }
      } catch (InterruptedIOException e) {
        throw e;
      } catch (IOException e) {
        current = null;
        sleep(FAILOVER_DELAY);
      }
    }
    throw new IOException(closed ? "it is closed" : "no path to the LUN in " + TestTimeout.AFTER);
  }

  /**
   * Sends a command on every path, because the LUN treats each path as a separate initiator. All
   * paths must work. The command may be executed twice.
   */
  synchronized void commandOnEachPath(String cdb, byte[] out) throws IOException {
    for (Path path : paths) {
      requireGood(
          await()
              .atMost(TestTimeout.AFTER)
              .pollDelay(Duration.ZERO)
              .ignoreExceptionsInstanceOf(
                  IOException.class) // If the session is lost, retry in a new session.
              .until(() -> path.send(cdb, out, 0), response -> !shouldRetry(response)));
    }
  }

  private static boolean shouldRetry(Response response) {
    return response.status() == BUSY
        || response.status() == TASK_SET_FULL
        || response.sense().equals(TRANSITIONING);
  }

  /** Makes the next command use the preferred path again. */
  synchronized void failBack() {
    current = null;
  }

  /** Selects the best path, and returns false if none is currently available. */
  private boolean selectPath() {
    int best = UNUSABLE;
    for (Path path : paths) {
      try {
        int state = !path.isReady() ? UNUSABLE : usesAlua ? path.state() : 0;
        if (state < best) {
          best = state;
          current = path;
        }
      } catch (IOException e) {
        // The path currently has no session.
      }
    }
    if (current != null && current != last) {
      if (last != null) {
        pathSwitches.incrementAndGet();
      }
      last = current;
    }
    return current != null;
  }

  private static void sleep(Duration time) throws InterruptedIOException {
    try {
      Thread.sleep(time);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (InterruptedIOException) new InterruptedIOException().initCause(e);
    }
  }

  private String cdb(int opcode, int flags, long offset, int length) {
    return "%02x%02x%016x%08x0000".formatted(opcode, flags, offset / blockSize, length / blockSize);
  }

  @Override
  public long size() {
    return size;
  }

  @Override
  public int read(long offset, byte[] into) throws IOException {
    Response response = command(cdb(0x88, 0, offset, into.length), new byte[0], into.length);
    response.data().get(into, 0, response.data().limit());
    return requireGood(response);
  }

  /**
   * Returns 0 for a successful response, and otherwise throws an error that shows the status and
   * sense.
   */
  private static int requireGood(Response response) {
    if (response.status() != RawIscsi.GOOD) {
      throw new AssertionError(
          "status %x, sense %s".formatted(response.status(), response.sense()));
    }
    return 0;
  }

  @Override
  public int write(long offset, byte[] data, boolean durable) throws IOException {
    return requireGood(command(cdb(0x8a, durable ? 0x08 : 0, offset, data.length), data, 0));
  }

  /** Writes data and returns the final response. */
  Response write(long offset, byte[] data) throws IOException {
    return command(cdb(0x8a, 0, offset, data.length), data, 0);
  }

  /**
   * Writes a block if it has the expected content (COMPARE AND WRITE). Returns false if the content
   * differs or the outcome is unknown. The difference may also result from this call if its
   * response was lost, so the caller must read the block.
   */
  boolean compareAndWrite(long offset, byte[] expected, byte[] next) throws IOException {
    byte[] both = ByteBuffer.allocate(2 * blockSize).put(expected).put(next).array();
    Response response = command("8900%016x000000010000".formatted(offset / blockSize), both, 0);
    if (response.status() != RawIscsi.GOOD
        && !response.sense().equals(MISCOMPARE)
        && !response.sense().equals(UNKNOWN_OUTCOME)) {
      throw new AssertionError("status %x, %s".formatted(response.status(), response.sense()));
    }
    return response.status() == RawIscsi.GOOD;
  }

  @Override
  public int writeZeroes(long offset, int length) throws IOException {
    return requireGood(command(cdb(0x93, 0, offset, length), new byte[blockSize], 0));
  }

  @Override
  public int flush() throws IOException {
    return requireGood(command("35 00 00000000 00 0000 00", new byte[0], 0));
  }

  /** Aborts the commands that are waiting for a path. */
  @Override
  public void close() {
    closed = true;
    closePaths();
  }

  private synchronized void closePaths() {
    for (Path path : paths) {
      if (path.session != null) {
        path.session.close();
        path.session = null;
      }
    }
  }
}
