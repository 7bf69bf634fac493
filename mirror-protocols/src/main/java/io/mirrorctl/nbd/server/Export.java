package io.mirrorctl.nbd.server;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.SharedAttachLock;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import java.util.random.RandomGenerator;
import org.jspecify.annotations.Nullable;

/**
 * A device exported under a name, and the sessions that use it.
 *
 * <p>When a client reconnects, a write from its old connection must not overwrite the data that the
 * client writes over the new connection. The server therefore admits a new session only after all
 * writes of closed sessions have completed. A session can appear open even after its client has
 * disconnected, so the server also confirms that each remaining session was still open when the new
 * client connected. If clients identify themselves, the server checks only the sessions of the same
 * client.
 *
 * <p>A host or network failure can hide a client's disconnect from the server. After a hidden
 * disconnect, the old session appears idle until the keepalive timeout closes it. If the client
 * then reconnects without a {@linkplain SessionId session ID}, its old and new writes might race.
 *
 * <p>Threading: thread-safe.
 */
final class Export {
  /**
   * The maximum time that the server waits to find out whether a busy session's client is still
   * connected.
   */
  static final Duration DISCONNECT_TIMEOUT = Duration.ofSeconds(1);

  private static final Backoff POLL_BACKOFF =
      new Backoff(Duration.ofNanos(50_000), Duration.ofMillis(5));

  private final String name;
  private final Optional<UUID> array;
  private final BlockDevice device;

  /** The view of the device for clients that cannot replay their writes. */
  private final BlockDevice withoutReplay;

  private final String description;
  private final AttachedClient attachedClient;
  private final Optional<SharedAttachLock> sharing;
  private final ExportWriteAccessLock writerLock;
  private final BooleanSupplier neverWritten;

  /** Returns why no new session is admitted, if that is so. It does not block. */
  private final Supplier<Optional<String>> refusal;

  /** Whether {@link #testRead} is waiting for the device. */
  private final AtomicBoolean testing = new AtomicBoolean();

  /** Guards the following fields. */
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition sessionEnded = lock.newCondition();

  /** The admitted sessions that still have a running thread. */
  private final Set<ExportSession> sessions = new LinkedHashSet<>();

  private boolean closed;

  /** Whether clients are restricted to reading, even if the device is writable. */
  private boolean readOnly;

  Export(
      String name,
      Optional<UUID> array,
      BlockDevice device,
      BlockDevice withoutReplay,
      String description,
      boolean readOnly,
      AttachedClient attachedClient,
      Optional<SharedAttachLock> sharing,
      ExportWriteAccessLock writerLock,
      BooleanSupplier neverWritten,
      Supplier<Optional<String>> refusal) {
    this.refusal = refusal;
    this.neverWritten = neverWritten;
    this.attachedClient = attachedClient;
    this.sharing = sharing;
    this.writerLock = writerLock;
    this.name = name;
    this.array = array;
    this.device = device;
    this.withoutReplay = withoutReplay;
    this.description = description;
    this.readOnly = readOnly;
  }

  String name() {
    return name;
  }

  /** Returns the UUID of the array, if the device is one. */
  Optional<UUID> array() {
    return array;
  }

  BlockDevice device() {
    return device;
  }

  /** Returns the device that executes a client's requests. Only attachments replay their writes. */
  BlockDevice deviceFor(DiskClientIdentity client) {
    return client instanceof DiskClientIdentity.Attached ? device : withoutReplay;
  }

  /** Returns the object that tracks which client has attached this export. */
  AttachedClient attachedClient() {
    return attachedClient;
  }

  /** Returns the admission of shared attachments, if the export is a clustered array. */
  Optional<SharedAttachLock> sharing() {
    return sharing;
  }

  /** Returns the lock that the server must acquire before it lets a client write to this export. */
  ExportWriteAccessLock writerLock() {
    return writerLock;
  }

  /** Returns whether there is proof that the device has never been written. May block. */
  boolean isNeverWritten() {
    return neverWritten.getAsBoolean();
  }

  /**
   * Reads a random sector, because a particular sector may be slow. Only one such read runs at a
   * time, so that a stalled device cannot tie up the server's connections. A medium error counts as
   * a response, because a damaged sector fails on every node.
   */
  void testRead(RandomGenerator random) throws IOException {
    if (testing.getAndSet(true)) {
      throw new DeviceException(IoFailure.BUSY, "an earlier test read has not completed");
    }
    try {
      int sector = Math.max(512, device.blockSizes().minimum());
      long offset = random.nextLong(Math.max(1, device.sizeBytes() / sector)) * sector;
      device.read(offset, ByteBuffer.allocate(sector));
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
    } finally {
      testing.set(false);
    }
  }

  String description() {
    return description;
  }

  /**
   * Returns the device's capabilities, as advertised to clients.
   *
   * @param structured whether the client accepts structured replies
   * @param clientReadOnly whether this client may only read
   */
  int transmissionFlags(boolean structured, boolean clientReadOnly) {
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
    if (clientReadOnly || isReadOnly()) {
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

  /** See {@link NbdExports#clients}. */
  List<ConnectedClient> clients() {
    lock.lock();
    try {
      Set<DiskClientIdentity> attached = new HashSet<>();
      List<ConnectedClient> clients = new ArrayList<>();
      for (ExportSession session : sessions) {
        boolean isOnThisHost = session.socket().isOnThisHost();
        if (!(session.client() instanceof DiskClientIdentity.Attached host)) {
          clients.add(new ConnectedClient(isOnThisHost, Optional.empty()));
        } else if (attached.stream().noneMatch(host::isSameAs)) {
          attached.add(host);
          clients.add(new ConnectedClient(isOnThisHost, host.otherNodes()));
        }
      }
      return clients;
    } finally {
      lock.unlock();
    }
  }

  /** Returns the addresses of the clients that are no attachments, and have written. */
  List<String> unattachedWriters() {
    lock.lock();
    try {
      return sessions.stream()
          .filter(ExportSession::isUnattachedWriter)
          .map(ExportSession::peer)
          .toList();
    } finally {
      lock.unlock();
    }
  }

  private List<String> writers() {
    return sessions.stream()
        .filter(ExportSession::mayWrite)
        .map(ExportSession::peer)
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
   * Returns the reason why a new session cannot start yet, or null if it can. If several clients
   * might have disconnected, their connections are checked concurrently, so the caller waits only
   * once.
   */
  private @Nullable String reasonToWait(ExportSession candidate, long arrivalNanos) {
    String reason = null;
    for (ExportSession session : sessions) {
      if (!session.client().isSameAs(candidate.client())) {
        continue; // This session belongs to another client, which resends only its own requests.
      }
      if (candidate.replaces(session)) {
        session.abort("closed because the client has reconnected", Level.INFO);
      }
      if (session.client() instanceof DiskClientIdentity.Unknown && !session.mayWrite()) {
        continue; // It has no writes to wait for, and may well belong to another client.
      }
      if (session.isEnding()) {
        if (session.hasWritesInFlight()) {
          reason = "writes of a closed connection are still in flight";
        }
      } else if (!session.socket().wasOpenAfter(arrivalNanos)) {
        session.socket().requestOpenCheck();
        reason =
            "the server cannot yet determine whether the client of another, busy connection is still"
                + " connected";
      }
    }
    return reason;
  }

  /**
   * Waits until a new session is allowed to start, and then registers the session.
   *
   * @param arrivalNanos the ticker time at which the session's client connected
   * @param maxWaitNanos how long to wait
   * @return the reason for refusing the session, or null if it is admitted
   */
  @Nullable String admit(ExportSession session, long arrivalNanos, long maxWaitNanos, Env env)
      throws InterruptedException {
    Ticker ticker = env.ticker();
    long deadline = ticker.read() + maxWaitNanos;
    Duration pause = POLL_BACKOFF.first();
    lock.lock();
    try {
      while (true) {
        if (closed) {
          return "the export is being closed";
        }
        Optional<String> refused = refusal.get();
        if (refused.isPresent()) {
          return refused.get();
        }
        if (readOnly && session.mayWrite()) {
          return "the export has just become read-only; connect again";
        }
        String reason = reasonToWait(session, arrivalNanos);
        if (reason == null) {
          sessions.add(session);
          return null;
        }
        if (ticker.read() - deadline >= 0) {
          return reason;
        }
        env.await(lock, sessionEnded, pause.toNanos());
        pause = POLL_BACKOFF.after(pause);
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Waits until the sessions of already disconnected clients have ended, or until the time limit
   * expires.
   */
  void awaitDisconnectedSessions(Duration timeout) throws InterruptedException {
    List<ExportSession> all;
    lock.lock();
    try {
      all = List.copyOf(sessions);
    } finally {
      lock.unlock();
    }
    awaitDisconnectedSessions(all, timeout);
  }

  private static void awaitDisconnectedSessions(List<? extends ExportSession> all, Duration timeout)
      throws InterruptedException {
    if (all.isEmpty()) {
      return;
    }
    Ticker ticker = all.getFirst().ticker();
    long startNanos = ticker.read();
    List<ExportSession> leaving = possiblyDisconnected(all, startNanos);
    while (!leaving.isEmpty() && ticker.read() - startNanos < timeout.toNanos()) {
      boolean _ = leaving.getFirst().awaitTermination(POLL_BACKOFF.max().toNanos());
      leaving = possiblyDisconnected(leaving, startNanos);
    }
  }

  /**
   * Returns the running sessions whose client might have disconnected. A session is included if it
   * is ending, or if it has not been confirmed as open since the given time.
   */
  private static List<ExportSession> possiblyDisconnected(
      List<? extends ExportSession> all, long sinceNanos) throws InterruptedException {
    List<ExportSession> leaving = new ArrayList<>();
    for (ExportSession session : all) {
      if (session.awaitTermination(0)) {
        continue; // This includes a refused session, which was never ending.
      }
      if (session.isEnding()) {
        leaving.add(session);
      } else if (!session.socket().wasOpenAfter(sinceNanos)) {
        session.socket().requestOpenCheck();
        leaving.add(session);
      }
    }
    return leaving;
  }

  /** Unregisters a session whose threads have all finished. */
  void onSessionEnded(ExportSession session) {
    lock.lock();
    try {
      sessions.remove(session);
      sessionEnded.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /** See {@link NbdExports#remove(String, Duration)}. */
  void close(Duration drainTimeout) throws InterruptedException {
    List<ExportSession> all;
    lock.lock();
    try {
      closed = true;
      all = List.copyOf(sessions);
    } finally {
      lock.unlock();
    }
    try {
      closeSessions(all, drainTimeout);
    } finally {
      sharing.ifPresent(SharedAttachLock::close);
    }
  }

  /**
   * Ends the given sessions. Requests that have already been received are allowed to complete until
   * the drain timeout expires.
   */
  static void closeSessions(List<? extends ExportSession> all, Duration drainTimeout)
      throws InterruptedException {
    if (all.isEmpty()) {
      return;
    }
    try {
      // Let disconnecting clients finish first, because they may have reported that they will not
      // reconnect.
      awaitDisconnectedSessions(all, DISCONNECT_TIMEOUT);
      all.forEach(ExportSession::drain);
      Ticker ticker = all.getFirst().ticker();
      long deadline = ticker.read() + drainTimeout.toNanos();
      for (ExportSession session : all) {
        session.awaitAnswered(deadline - ticker.read());
      }
    } finally {
      all.forEach(session -> session.abort("closed by the server", Level.DEBUG));
    }
    for (ExportSession session : all) {
      session.awaitTermination();
    }
  }
}
