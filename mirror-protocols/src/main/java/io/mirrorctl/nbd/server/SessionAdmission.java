package io.mirrorctl.nbd.server;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import java.io.IOException;
import java.time.Duration;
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
  private final Env env;
  private final long arrivalNanos;
  private final LongSupplier maxWaitNanos;
  private final boolean needsWriterLock;

  /** The export whose writer lock this connection holds, if any. */
  private @Nullable Export writeLockedExport;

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
    if (!session.mayWrite()) {
      releaseWriterLock();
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
    export.onSessionEnded(session);
    releaseWriterLock();
  }
}
