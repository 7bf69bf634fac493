package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.VolatileCacheDevice.ConnectionCheck;
import java.io.IOException;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * A check that a server still serves the expected disk. The check runs before the device sends any
 * request to the disk. A restarted server might serve a different disk at the same address.
 *
 * <p>Threading: thread-safe.
 */
final class DiskIdentityCheck {
  private final ClientSession.Setup setup;
  private final boolean serverTracksClients;
  private volatile @Nullable ConnectionCheck admission;

  /**
   * Creates a check for a device.
   *
   * @param export the export's properties at the time the device was opened
   */
  DiskIdentityCheck(ClientSession.Setup setup, NegotiatedExport export) {
    this.setup = setup;
    this.serverTracksClients = export.storageId().isPresent();
  }

  /**
   * Sets the check that the disk must pass; see {@link
   * io.mirrorctl.core.block.VolatileCacheDevice#setConnectionCheck}.
   */
  void setAdmission(ConnectionCheck next) {
    admission = next;
  }

  /**
   * Checks the disk's identity over a read-only connection. Connecting as a writer or as a node
   * would leave state on the disk server, and that state could lock out the legitimate users of the
   * disk. If the server keeps no state about its clients, this method does nothing. In that case,
   * {@link #check} verifies the disk later.
   *
   * @throws IOException if a different disk is being served, or its identity cannot be determined
   */
  void probe(Deadline deadline) throws IOException {
    ConnectionCheck verifier = admission;
    if (verifier == null) {
      return;
    }
    Optional<ClientSession> probeSession =
        ClientSession.probe(setup, serverTracksClients, deadline);
    if (probeSession.isPresent()) {
      check(probeSession.get(), verifier, deadline);
      probeSession.get().finish(0);
      probeSession.get().awaitEnd();
    }
  }

  /**
   * Checks the disk's identity through a new session, before the session sends its first request.
   *
   * @throws IOException if the session must not be used; this method aborts the session before
   *     throwing
   */
  void check(ClientSession session, Deadline deadline) throws IOException {
    ConnectionCheck verifier = admission;
    if (verifier != null) {
      check(session, verifier, deadline);
    }
  }

  private void check(ClientSession session, ConnectionCheck verifier, Deadline deadline)
      throws IOException {
    boolean admitted = false;
    try {
      session.verifyDisk(verifier, setup, deadline);
      admitted = true;
    } finally {
      if (!admitted) {
        session.abort(new DeviceException(IoFailure.OTHER, "not used"));
        session.awaitEnd();
      }
    }
  }
}
