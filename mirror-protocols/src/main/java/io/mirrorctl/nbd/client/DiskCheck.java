package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.VolatileDevice.Admission;
import java.io.IOException;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * Has a server's disk checked before it gets anything from this device: after a restart another
 * disk may be served at the same address.
 *
 * <p>Threading: any thread.
 */
final class DiskCheck {
  private final ClientSession.Setup setup;
  private final boolean serverKnowsNodes;
  private volatile @Nullable Admission admission;

  /**
   * @param export as the device was opened on it
   */
  DiskCheck(ClientSession.Setup setup, ServerExport export) {
    this.setup = setup;
    this.serverKnowsNodes = export.storage().isPresent();
  }

  /** See {@link io.mirrorctl.core.block.VolatileDevice#admitBy}. */
  void admitBy(Admission next) {
    admission = next;
  }

  /**
   * Looks as a client that only reads. One that writes, or is a node, leaves marks on a disk
   * server, by which it keeps the disk's own users out. Where no such marks are kept nothing is
   * asked here: {@link #check} does that.
   *
   * @throws IOException if another disk is there, or that cannot be determined
   */
  void look(Deadline deadline) throws IOException {
    Admission by = admission;
    if (by == null) {
      return;
    }
    Optional<ClientSession> visit = ClientSession.look(setup, serverKnowsNodes, deadline);
    if (visit.isPresent()) {
      check(visit.get(), by, deadline);
      visit.get().finish(0);
      visit.get().awaitEnd();
    }
  }

  /**
   * Asks by a session that is to be used, which has sent no request yet.
   *
   * @throws IOException if it must not be; it has been broken off then
   */
  void check(ClientSession session, Deadline deadline) throws IOException {
    Admission by = admission;
    if (by != null) {
      check(session, by, deadline);
    }
  }

  private void check(ClientSession session, Admission by, Deadline deadline) throws IOException {
    boolean admitted = false;
    try {
      session.check(by, setup, deadline);
      admitted = true;
    } finally {
      if (!admitted) {
        session.breakOff(new DeviceException(IoFailure.OTHER, "not used"));
        session.awaitEnd();
      }
    }
  }
}
