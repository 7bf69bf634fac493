package io.mirrorctl.nbd.server;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.SharedAttachLock;
import io.mirrorctl.nbd.failover.FailoverService;
import io.mirrorctl.net.PeerLiveness;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.simulation.SimulatedNodeProcess;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;

/**
 * The node's end of a simulated client's connection. It replaces only the socket and the wire
 * format: the product admits the session, and its writes go to the export's device.
 *
 * <p>Threading: the methods must run on threads of the node.
 */
public final class SimulatedSession implements ExportSession, PeerLiveness {

  private static final Duration ADMISSION_TIMEOUT = Duration.ofSeconds(5);

  /** A request that changes the export's device. */
  public interface Write {
    void run(BlockDevice device) throws IOException;
  }

  private final SimulatedNodeProcess node;
  private final DiskClientIdentity client;
  private final String host;
  private final Optional<SessionId> id;
  private final BooleanSupplier hostResponds;
  private final Runnable onClosed;
  private final CompletableFuture<Boolean> terminated = new CompletableFuture<>();
  private CompletableFuture<Boolean> answered = CompletableFuture.completedFuture(true);
  private Optional<SharedAttachLock.Admission> sharing = Optional.empty();
  private Optional<UnattachedWriter> unattached = Optional.empty();
  private boolean readOnly;
  private SessionAdmission admission;
  private Export export;
  private RunningArray array;
  private boolean admitted;
  private boolean draining;
  private boolean closed;
  private boolean detached;

  /**
   * Creates a session.
   *
   * @param number increases with each connection of the client
   * @param hostResponds returns whether the client's host would answer a keepalive probe
   */
  public SimulatedSession(
      SimulatedNodeProcess node,
      DiskClientIdentity.Attached client,
      long number,
      BooleanSupplier hostResponds,
      Runnable onClosed) {
    this(
        node,
        client,
        client.name(),
        Optional.of(new SessionId(client.id(), number)),
        hostResponds,
        onClosed);
  }

  /** Creates the session of a client that is no attachment. */
  public SimulatedSession(SimulatedNodeProcess node) {
    this(
        node,
        new DiskClientIdentity.Unknown(),
        "an unattached client",
        Optional.empty(),
        () -> true,
        () -> {});
  }

  private SimulatedSession(
      SimulatedNodeProcess node,
      DiskClientIdentity client,
      String host,
      Optional<SessionId> id,
      BooleanSupplier hostResponds,
      Runnable onClosed) {
    this.node = node;
    this.client = client;
    this.host = host;
    this.id = id;
    this.hostResponds = hostResponds;
    this.onClosed = onClosed;
  }

  /** Returns what a client reaches with the options of shared attachments. */
  public static Optional<SharedAttachLock> sharingOf(SimulatedNodeProcess node, String volume) {
    return node.exports().flatMap(all -> all.find(volume)).flatMap(Export::sharing);
  }

  /** Returns what a client reaches with the failover option. */
  public static Optional<FailoverService> failoverOf(SimulatedNodeProcess node) {
    return node.exports().flatMap(NbdExports::failover);
  }

  public SimulatedNodeProcess node() {
    return node;
  }

  /** Returns the array to which the session was admitted. */
  public RunningArray array() {
    return array;
  }

  /** Requests admission, and returns the refusal if there is one. */
  public Optional<String> open(String volume, UUID uuid) {
    export = node.exports().flatMap(all -> all.find(volume)).orElse(null);
    array = node.running(volume).filter(one -> one.uuid().equals(uuid)).orElse(null);
    if (export == null || array == null) {
      return Optional.of("no such export");
    }
    admission = new SessionAdmission(node.env(), ticker().read(), ADMISSION_TIMEOUT::toNanos, true);
    try {
      readOnly = admission.isReservedAgainst(export, client);
      if (!readOnly) {
        var _ = admission.acquireWriterLock(export);
      }
      Optional<String> refusal = Optional.ofNullable(admission.admit(export, this));
      admitted = refusal.isEmpty();
      if (!admitted) {
        terminated.complete(true);
      }
      endIfDrained();
      return refusal;
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  public void ping() {
    if (!closed) {
      sharing.ifPresent(SharedAttachLock.Admission::onRequest);
    }
  }

  /**
   * Executes the session's only request, and returns whether it is acknowledged. A failure closes
   * the session.
   */
  public boolean execute(Write write) {
    if (isEnding()) {
      close(false);
      return false;
    }
    ping();
    answered = new CompletableFuture<>();
    // As in the server's blocking path, only a sharer's request is checked again when it starts.
    var liveness =
        new ClientLivenessCheck(() -> sharing.map(one -> !closed && one.isLive()).orElse(true));
    try {
      if (readOnly || (unattached.isPresent() && !unattached.get().awaitAdmission())) {
        close(false);
        return false;
      }
      return liveness.run(() -> {
        write.run(export.device());
        return !closed;
      });
    } catch (IOException e) {
      close(false);
      return false;
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    } finally {
      answered.complete(true);
      endIfDrained();
    }
  }

  /** Closes the connection. The session ends when its request has completed. */
  public void close(boolean withDetach) {
    if (!closed) {
      closed = true;
      detached = withDetach;
      onClosed.run();
      endIfDrained();
    }
  }

  private void endIfDrained() {
    if (admitted && closed && answered.isDone()) {
      admitted = false;
      node.env()
          .io()
          .execute(() -> {
            admission.end(export, this);
            terminated.complete(true);
          });
    }
  }

  @Override
  public DiskClientIdentity client() {
    return client;
  }

  @Override
  public Optional<SessionId> id() {
    return id;
  }

  @Override
  public String peer() {
    return host;
  }

  @Override
  public boolean mayWrite() {
    return !readOnly;
  }

  @Override
  public void restrict(UnattachedWriter writer) {
    unattached = Optional.of(writer);
  }

  @Override
  public boolean isUnattachedWriter() {
    return unattached.filter(UnattachedWriter::isAdmitted).isPresent();
  }

  @Override
  public PeerLiveness socket() {
    return this;
  }

  @Override
  public Ticker ticker() {
    return node.env().ticker();
  }

  @Override
  public void share(SharedAttachLock.Admission granted) {
    sharing = Optional.of(granted);
  }

  @Override
  public void endSharing() {
    sharing.ifPresent(granted -> granted.end(detached));
  }

  @Override
  public boolean isEnding() {
    return closed || draining;
  }

  @Override
  public boolean hasWritesInFlight() {
    return !answered.isDone();
  }

  @Override
  public boolean hasDetached() {
    return detached;
  }

  @Override
  public void drain() {
    draining = true;
  }

  @Override
  public void abort(String reason, Level level) {
    close(false);
  }

  @Override
  public boolean awaitAnswered(long nanos) throws InterruptedException {
    return Await.completesWithin(answered, Duration.ofNanos(nanos));
  }

  @Override
  public void awaitTermination() {
    terminated.join();
  }

  @Override
  public boolean awaitTermination(long nanos) throws InterruptedException {
    return Await.completesWithin(terminated, Duration.ofNanos(nanos));
  }

  @Override
  public boolean isOnThisHost() {
    return host.equals(node.process().name());
  }

  @Override
  public void setUrgentKeepalive(boolean urgent) {}

  @Override
  public boolean isUnresponsive() {
    return !hostResponds.getAsBoolean();
  }

  @Override
  public void requestOpenCheck() {}

  @Override
  public boolean wasOpenAfter(long time) {
    return admitted && !closed;
  }
}
