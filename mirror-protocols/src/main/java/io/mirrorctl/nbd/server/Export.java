package io.mirrorctl.nbd.server;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.nbd.Nbd;
import io.mirrorctl.nbd.SessionId;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * A device under its name, and the sessions that use it.
 *
 * <p>A client that lost its connection and comes back must not meet its own old writes again: so a
 * new session is admitted only when no session that ended has a change under way, and when it is
 * sure of each other session that its client had not gone by then. Sessions of other nodes, where
 * clients say which they are, do not matter.
 *
 * <p>Not covered: a client whose end never arrives, because its host or the network died, and that
 * does not say which {@linkplain SessionId session} it begins. Its old session looks idle until
 * keepalive gives it up.
 *
 * <p>Threading: safe from any thread.
 */
final class Export {
  /** So long one that is busy may take until it is known whether its client is there. */
  static final Duration LEAVING = Duration.ofSeconds(1);

  private static final Backoff POLLING =
      new Backoff(Duration.ofNanos(50_000), Duration.ofMillis(5));

  private final String name;
  private final BlockDevice device;
  private final String description;
  private final AttachedClient attached;
  private final WriterLock writerLock;

  /** Guards what follows. */
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition someEnded = lock.newCondition();

  /** Those admitted whose threads have not all left. */
  private final Set<Session> sessions = new HashSet<>();

  private boolean closed;

  /** Whether clients can only read, whatever the device takes. */
  private boolean readOnly;

  Export(
      String name,
      BlockDevice device,
      String description,
      boolean readOnly,
      AttachedClient attached,
      WriterLock writerLock) {
    this.attached = attached;
    this.writerLock = writerLock;
    this.name = name;
    this.device = device;
    this.description = description;
    this.readOnly = readOnly;
  }

  String name() {
    return name;
  }

  BlockDevice device() {
    return device;
  }

  /** The client that has the export attached. */
  AttachedClient attached() {
    return attached;
  }

  /** To be asked for each client that may write by all else. */
  WriterLock writerLock() {
    return writerLock;
  }

  String description() {
    return description;
  }

  /**
   * The device's capabilities, as advertised to clients.
   *
   * @param structured whether the client takes structured replies
   * @param readsOnly whether this client may only read
   */
  int transmissionFlags(boolean structured, boolean readsOnly) {
    Set<DeviceFeature> features = device.features();
    int flags = Nbd.FLAG_HAS_FLAGS | Nbd.FLAG_SEND_FLUSH | Nbd.FLAG_SEND_FUA | Nbd.FLAG_SEND_CACHE;
    if (structured) {
      flags |= Nbd.FLAG_SEND_DF;
    }
    if (features.contains(DeviceFeature.SHARED_FLUSH)) {
      flags |= Nbd.FLAG_CAN_MULTI_CONN;
    }
    if (readsOnly || isReadOnly()) {
      return flags | Nbd.FLAG_READ_ONLY;
    }
    flags |= Nbd.FLAG_SEND_WRITE_ZEROES;
    if (features.contains(DeviceFeature.FAST_ZEROES)) {
      flags |= Nbd.FLAG_SEND_FAST_ZERO;
    }
    if (features.contains(DeviceFeature.DISCARD)
        && features.contains(DeviceFeature.DISCARD_ZEROES)) {
      flags |= Nbd.FLAG_SEND_TRIM;
    }
    return flags;
  }

  /** Whether nobody may write. */
  boolean isReadOnly() {
    lock.lock();
    try {
      return readOnly || device.features().contains(DeviceFeature.READ_ONLY);
    } finally {
      lock.unlock();
    }
  }

  /** See {@link NbdExports#allowWrites}. */
  List<String> allowWrites(boolean allowed) {
    lock.lock();
    try {
      List<String> writers = allowed ? List.of() : writers();
      if (writers.isEmpty()) {
        readOnly = !allowed;
      }
      return writers;
    } finally {
      lock.unlock();
    }
  }

  /** See {@link NbdExports#admitOnlyReaders}. */
  List<String> admitOnlyReaders() {
    lock.lock();
    try {
      readOnly = true;
      return writers();
    } finally {
      lock.unlock();
    }
  }

  private List<String> writers() {
    return sessions.stream().filter(Session::mayWrite).map(Session::peer).sorted().toList();
  }

  /**
   * The sizes advertised to clients.
   *
   * @param maxRequest bytes; longer requests than the device takes are served in pieces
   */
  BlockSizes advertisedSizes(int maxRequest) {
    BlockSizes sizes = device.blockSizes();
    int preferred = Math.max(512, sizes.preferred());
    int maximum = Math.max(preferred, maxRequest & -sizes.minimum());
    return new BlockSizes(sizes.minimum(), preferred, maximum);
  }

  /**
   * What keeps a new session out, or null if it may begin. All sessions of which that is not known
   * are asked at once, so that one pause serves for all of them.
   */
  private @Nullable String obstacle(Session candidate, long arrival) {
    String obstacle = null;
    for (Session session : sessions) {
      if (!session.client().isSameAs(candidate.client())) {
        continue; // another client, which resends only its own requests
      }
      if (candidate.replaces(session)) {
        session.cut("closed, its client has reconnected", Level.INFO);
      }
      if (session.isEnding()) {
        if (session.isChanging()) {
          obstacle = "writes of a closed connection are still under way";
        }
      } else if (!session.line().wasOpenAfter(arrival)) {
        session.line().askWhetherOpen();
        obstacle =
            "another connection is so busy that it cannot be seen whether its client is there";
      }
    }
    return obstacle;
  }

  /**
   * Waits until a new session may begin, and counts it in.
   *
   * @param arrival when its client connected, by the ticker
   * @param nanos how long to wait
   * @return why it may not begin; null if it may
   */
  @Nullable String admit(Session session, long arrival, long nanos) throws InterruptedException {
    Ticker ticker = session.ticker();
    long until = ticker.read() + nanos;
    Duration pause = POLLING.first();
    lock.lock();
    try {
      while (true) {
        if (closed) {
          return "the export is being closed";
        }
        if (readOnly && session.mayWrite()) {
          return "it can only be read since a moment ago; connect again";
        }
        String obstacle = obstacle(session, arrival);
        if (obstacle == null) {
          sessions.add(session);
          return null;
        }
        if (ticker.read() - until >= 0) {
          return obstacle;
        }
        var _ = someEnded.awaitNanos(pause.toNanos());
        pause = POLLING.after(pause);
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Waits for the end of sessions whose clients had closed them when this was called, and for so
   * long at most.
   */
  void awaitLeaving(Duration limit) throws InterruptedException {
    List<Session> all;
    lock.lock();
    try {
      all = List.copyOf(sessions);
    } finally {
      lock.unlock();
    }
    awaitLeaving(all, limit);
  }

  private static void awaitLeaving(List<Session> all, Duration limit) throws InterruptedException {
    if (all.isEmpty()) {
      return;
    }
    Ticker ticker = all.getFirst().ticker();
    long began = ticker.read();
    List<Session> leaving = leaving(all, began);
    while (!leaving.isEmpty() && ticker.read() - began < limit.toNanos()) {
      boolean _ = leaving.getFirst().awaitOver(POLLING.max().toNanos());
      leaving = leaving(leaving, began);
    }
  }

  /** Those that have not ended yet, and whose clients may have been gone at that time. */
  private static List<Session> leaving(List<Session> all, long time) throws InterruptedException {
    List<Session> leaving = new ArrayList<>();
    for (Session session : all) {
      if (session.isEnding()) {
        if (!session.awaitOver(0)) {
          leaving.add(session);
        }
      } else if (!session.line().wasOpenAfter(time)) {
        session.line().askWhetherOpen();
        leaving.add(session);
      }
    }
    return leaving;
  }

  /** The session has no thread any more. */
  void ended(Session session) {
    lock.lock();
    try {
      sessions.remove(session);
      someEnded.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /** See {@link NbdExports#remove(String, Duration)}. */
  void close(Duration drain) throws InterruptedException {
    List<Session> all;
    lock.lock();
    try {
      closed = true;
      all = List.copyOf(sessions);
    } finally {
      lock.unlock();
    }
    endAll(all, drain);
  }

  /** Ends sessions: what was read is finished, as far as the time allows. */
  static void endAll(List<Session> all, Duration drain) throws InterruptedException {
    if (all.isEmpty()) {
      return;
    }
    try {
      awaitLeaving(all, LEAVING); // they may have said that they do not come back
      all.forEach(Session::drain);
      Ticker ticker = all.getFirst().ticker();
      long until = ticker.read() + drain.toNanos();
      for (Session session : all) {
        session.awaitAnswered(until - ticker.read());
      }
    } finally {
      all.forEach(session -> session.cut("closed by the server", Level.DEBUG));
    }
    for (Session session : all) {
      session.awaitOver();
    }
  }
}
