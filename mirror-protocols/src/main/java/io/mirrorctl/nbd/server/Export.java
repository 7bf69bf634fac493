package io.mirrorctl.nbd.server;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.nbd.NbdProtocolConstants;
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
 * A device exported under a name, and the sessions that use it.
 *
 * <p>When a client reconnects, a write from its old connection must not overwrite the data that it
 * writes on the new one. The server therefore admits a new session only after all writes of closed
 * sessions have completed. For each session that looks open, the server first confirms that it was
 * still open when the new client connected. If clients identify themselves, the server checks only
 * the sessions of the same client.
 *
 * <p>A host or network failure can hide a client's disconnect from the server. After a hidden
 * disconnect, the old session appears idle until the keepalive timeout closes it. If the client
 * then reconnects without a {@linkplain SessionId session ID}, its old and new writes may race.
 *
 * <p>Threading: thread-safe.
 */
final class Export {
  /** How long the server waits to find out whether a busy session's client is still connected. */
  static final Duration DISCONNECT_TIMEOUT = Duration.ofSeconds(1);

  private static final Backoff POLLING =
      new Backoff(Duration.ofNanos(50_000), Duration.ofMillis(5));

  private final String name;
  private final BlockDevice device;
  private final String description;
  private final AttachedClient attached;
  private final ExportWriteAccessLock writerLock;

  /** Guards the following fields. */
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition someEnded = lock.newCondition();

  /** The admitted sessions that still have a running thread. */
  private final Set<NbdTransmissionSession> sessions = new HashSet<>();

  private boolean closed;

  /** Whether clients may only read, even if the device is writable. */
  private boolean readOnly;

  Export(
      String name,
      BlockDevice device,
      String description,
      boolean readOnly,
      AttachedClient attached,
      ExportWriteAccessLock writerLock) {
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

  /** Returns the object that tracks which client has attached this export. */
  AttachedClient attached() {
    return attached;
  }

  /** Returns the lock that the server must acquire before it lets a client write to this export. */
  ExportWriteAccessLock writerLock() {
    return writerLock;
  }

  String description() {
    return description;
  }

  /**
   * Returns the device's capabilities, as advertised to clients.
   *
   * @param structured whether the client accepts structured replies
   * @param readsOnly whether this client may only read
   */
  int transmissionFlags(boolean structured, boolean readsOnly) {
    Set<DeviceFeature> features = device.features();
    int flags =
        NbdProtocolConstants.FLAG_HAS_FLAGS
            | NbdProtocolConstants.FLAG_SEND_FLUSH
            | NbdProtocolConstants.FLAG_SEND_FUA
            | NbdProtocolConstants.FLAG_SEND_CACHE;
    if (structured) {
      flags |= NbdProtocolConstants.FLAG_SEND_DF;
    }
    if (features.contains(DeviceFeature.SHARED_FLUSH)) {
      flags |= NbdProtocolConstants.FLAG_CAN_MULTI_CONN;
    }
    if (readsOnly || isReadOnly()) {
      return flags | NbdProtocolConstants.FLAG_READ_ONLY;
    }
    flags |= NbdProtocolConstants.FLAG_SEND_WRITE_ZEROES;
    if (features.contains(DeviceFeature.FAST_ZEROES)) {
      flags |= NbdProtocolConstants.FLAG_SEND_FAST_ZERO;
    }
    if (features.contains(DeviceFeature.DISCARD)
        && features.contains(DeviceFeature.DISCARD_ZEROES)) {
      flags |= NbdProtocolConstants.FLAG_SEND_TRIM;
    }
    return flags;
  }

  /** Returns whether the export is read-only for all clients. */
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
    return sessions.stream()
        .filter(NbdTransmissionSession::mayWrite)
        .map(NbdTransmissionSession::peer)
        .sorted()
        .toList();
  }

  /**
   * Returns the block sizes advertised to clients.
   *
   * @param maxRequest the maximum request size in bytes; requests that are too long for the device
   *     are split
   */
  BlockSizes advertisedSizes(int maxRequest) {
    BlockSizes sizes = device.blockSizes();
    int preferred = Math.max(512, sizes.preferred());
    int maximum = Math.max(preferred, maxRequest & -sizes.minimum());
    return new BlockSizes(sizes.minimum(), preferred, maximum);
  }

  /**
   * Returns the reason why a new session cannot start yet, or null if it can. All sessions whose
   * state is unknown are probed together, so that one wait covers all of them.
   */
  private @Nullable String reasonToWait(NbdTransmissionSession candidate, long arrival) {
    String obstacle = null;
    for (NbdTransmissionSession session : sessions) {
      if (!session.client().isSameAs(candidate.client())) {
        continue; // This session belongs to another client, which resends only its own requests.
      }
      if (candidate.replaces(session)) {
        session.cut("closed because the client has reconnected", Level.INFO);
      }
      if (session.isEnding()) {
        if (session.isChanging()) {
          obstacle = "writes of a closed connection are still in flight";
        }
      } else if (!session.line().wasOpenAfter(arrival)) {
        session.line().requestOpenCheck();
        obstacle =
            "the server cannot yet determine whether the client of another, busy connection is still"
                + " connected";
      }
    }
    return obstacle;
  }

  /**
   * Waits until a new session may start, and registers it.
   *
   * @param arrival the ticker time at which the session's client connected
   * @param nanos how long to wait
   * @return the reason for refusing the session, or null if it is admitted
   */
  @Nullable String admit(NbdTransmissionSession session, long arrival, long nanos)
      throws InterruptedException {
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
          return "the export has just become read-only; connect again";
        }
        String obstacle = reasonToWait(session, arrival);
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
   * Waits until the sessions of already disconnected clients have ended, or until the time limit
   * expires.
   */
  void awaitLeaving(Duration limit) throws InterruptedException {
    List<NbdTransmissionSession> all;
    lock.lock();
    try {
      all = List.copyOf(sessions);
    } finally {
      lock.unlock();
    }
    awaitLeaving(all, limit);
  }

  private static void awaitLeaving(List<NbdTransmissionSession> all, Duration limit)
      throws InterruptedException {
    if (all.isEmpty()) {
      return;
    }
    Ticker ticker = all.getFirst().ticker();
    long began = ticker.read();
    List<NbdTransmissionSession> leaving = leaving(all, began);
    while (!leaving.isEmpty() && ticker.read() - began < limit.toNanos()) {
      boolean _ = leaving.getFirst().awaitOver(POLLING.max().toNanos());
      leaving = leaving(leaving, began);
    }
  }

  /**
   * Returns the running sessions whose client may have disconnected, because the session is ending or its connection has not been seen open since the given time.
   */
  private static List<NbdTransmissionSession> leaving(List<NbdTransmissionSession> all, long time)
      throws InterruptedException {
    List<NbdTransmissionSession> leaving = new ArrayList<>();
    for (NbdTransmissionSession session : all) {
      if (session.isEnding()) {
        if (!session.awaitOver(0)) {
          leaving.add(session);
        }
      } else if (!session.line().wasOpenAfter(time)) {
        session.line().requestOpenCheck();
        leaving.add(session);
      }
    }
    return leaving;
  }

  /** Unregisters a session whose threads have all finished. */
  void ended(NbdTransmissionSession session) {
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
    List<NbdTransmissionSession> all;
    lock.lock();
    try {
      closed = true;
      all = List.copyOf(sessions);
    } finally {
      lock.unlock();
    }
    endAll(all, drain);
  }

  /**
   * Ends sessions. Requests that have already been received may complete until the drain timeout expires.
   */
  static void endAll(List<NbdTransmissionSession> all, Duration drain) throws InterruptedException {
    if (all.isEmpty()) {
      return;
    }
    try {
      // Let disconnecting clients finish first, because they may have reported that they will not
      // reconnect.
      awaitLeaving(all, DISCONNECT_TIMEOUT);
      all.forEach(NbdTransmissionSession::drain);
      Ticker ticker = all.getFirst().ticker();
      long until = ticker.read() + drain.toNanos();
      for (NbdTransmissionSession session : all) {
        session.awaitAnswered(until - ticker.read());
      }
    } finally {
      all.forEach(session -> session.cut("closed by the server", Level.DEBUG));
    }
    for (NbdTransmissionSession session : all) {
      session.awaitOver();
    }
  }
}
