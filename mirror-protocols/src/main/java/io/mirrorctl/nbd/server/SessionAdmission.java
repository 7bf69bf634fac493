package io.mirrorctl.nbd.server;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.LongSupplier;
import org.jspecify.annotations.Nullable;

/**
 * The admission of one connection to an export. It acquires the export's writer lock and attach
 * locks in the right order, and releases them. It needs no socket, so simulated clients use it too.
 *
 * <p>Threading: one call at a time.
 */
final class SessionAdmission {
  /**
   * How long a new client waits to learn whether it may write. Its first write decides otherwise.
   */
  private static final Duration ACCESS_TIMEOUT = Duration.ofSeconds(1);

  private final Env env;
  private final long arrivalNanos;
  private final LongSupplier maxWaitNanos;
  private final boolean needsWriterLock;

  /** The export whose writer lock this connection holds, if any. */
  private @Nullable Export writeLockedExport;

  private Optional<UnattachedWriter> unattached = Optional.empty();

  /**
   * Creates the admission of a connection.
   *
   * @param arrivalNanos the ticker time at which the client connected
   * @param maxWaitNanos returns how long the next step may wait
   * @param needsWriterLock false on a disk server, whose fencing decides which clients may write
   */
  SessionAdmission(Env env, long arrivalNanos, LongSupplier maxWaitNanos, boolean needsWriterLock) {
    this.env = env;
    this.arrivalNanos = arrivalNanos;
    this.maxWaitNanos = maxWaitNanos;
    this.needsWriterLock = needsWriterLock;
  }

  /** Returns whether attachments are known to keep a client that is none from writing. */
  boolean isReservedAgainst(Export export, DiskClientIdentity client) throws InterruptedException {
    if (client instanceof DiskClientIdentity.Attached || !isReserved(export)) {
      return false;
    }
    export.awaitDisconnectedSessions(Export.DISCONNECT_TIMEOUT); // A host may have just detached.
    return isReserved(export);
  }

  private static boolean isReserved(Export export) throws InterruptedException {
    return export.attachedClient().attachLock().unattachedAccess(ACCESS_TIMEOUT)
        == ExclusiveClientAttachLock.UnattachedAccess.RESERVED;
  }

  /** Requests the writer lock, without which {@link #admit} refuses a session that may write. */
  ExportWriteAccessLock.Decision acquireWriterLock(Export export) throws InterruptedException {
    ExportWriteAccessLock.Decision answer =
        export.writerLock().acquire(Duration.ofNanos(maxWaitNanos.getAsLong()));
    if (answer == ExportWriteAccessLock.Decision.GRANTED) {
      writeLockedExport = export;
    }
    return answer;
  }

  /** Releases the writer lock, if this connection holds it. */
  void releaseWriterLock() {
    Export locked = writeLockedExport;
    if (locked != null) {
      writeLockedExport = null;
      locked.writerLock().leave();
    }
  }

  /**
   * Admits a session until {@link #end} is called.
   *
   * @return the reason for refusing the session, or null if it is admitted
   */
  @Nullable String admit(Export export, ExportSession session) throws InterruptedException {
    unattached = Optional.empty();
    if (!session.mayWrite()) {
      releaseWriterLock();
    } else if (needsWriterLock && !(session.client() instanceof DiskClientIdentity.Attached)) {
      unattached = Optional.of(new UnattachedWriter(export, session));
      unattached.ifPresent(session::restrict);
    }
    String refusal = register(export, session);
    if (refusal != null) {
      releaseWriterLock();
    }
    return refusal;
  }

  private @Nullable String register(Export export, ExportSession session)
      throws InterruptedException {
    // This refusal is permanent, so it precedes all those that make the client try again.
    if (session.client() instanceof DiskClientIdentity.Attached client
        && client.shared().isEmpty()) {
      Optional<String> displaced =
          export.attachedClient().displacementReason(client, maxWaitNanos.getAsLong());
      if (displaced.isPresent()) {
        return displaced.get();
      }
    }
    if (session.mayWrite() && needsWriterLock && writeLockedExport == null) {
      return "the cluster cannot currently confirm that the export may be written to; connect again";
    }
    // The attach lock would refuse the host too, but could not name the clients.
    if (session.client() instanceof DiskClientIdentity.Attached
        && !export.unattachedWriters().isEmpty()) {
      export.awaitDisconnectedSessions(Export.DISCONNECT_TIMEOUT);
      List<String> writers = export.unattachedWriters();
      if (!writers.isEmpty()) {
        return "%s (%s)"
            .formatted(ExclusiveClientAttachLock.WRITTEN_BY_OTHERS, String.join(", ", writers));
      }
    }
    String refusal = export.admit(session, arrivalNanos, maxWaitNanos.getAsLong(), env);
    if (refusal == null && session.client() instanceof DiskClientIdentity.Attached client) {
      refusal =
          client.shared().isPresent()
              ? admitSharer(export, session, client)
              : export.attachedClient().admit(session, client, maxWaitNanos.getAsLong(), env);
      if (refusal != null) {
        export.onSessionEnded(session);
      }
    }
    return refusal;
  }

  /** Returns the reason for refusing a shared attachment, or null if it is admitted. */
  private @Nullable String admitSharer(
      Export export, ExportSession session, DiskClientIdentity.Attached client)
      throws InterruptedException {
    if (export.sharing().isEmpty()) {
      return SharingOptions.NOT_CLUSTERED;
    }
    if (!session.mayWrite()) {
      return "the array is read-only for NBD clients, because it is an iSCSI LUN or was assembled"
          + " read-only";
    }
    try {
      session.share(
          export
              .sharing()
              .get()
              .admit(
                  new ExclusiveClientAttachLock.Client(client.id(), client.name()),
                  client.shared().orElseThrow(),
                  client.reconnecting(),
                  new SharerConnection(session, env),
                  Duration.ofNanos(maxWaitNanos.getAsLong())));
      return null;
    } catch (IOException e) {
      return String.valueOf(e.getMessage());
    }
  }

  /** Ends the admission of a session that has no more requests in flight. */
  void end(Export export, ExportSession session) {
    export.attachedClient().onSessionEnded(session);
    session.endSharing();
    unattached.ifPresent(UnattachedWriter::end);
    export.onSessionEnded(session);
    releaseWriterLock();
  }
}
