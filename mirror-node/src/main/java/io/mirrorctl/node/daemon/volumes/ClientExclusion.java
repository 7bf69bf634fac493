package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.node.daemon.volumes.VolumeUsers.Purpose;
import java.io.Closeable;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/** Ensures that a volume has no client, and that none can return with cached data. */
record ClientExclusion(VolumeUseGuard guard, VolumeUsers users, Purpose purpose) {

  /** Fails like {@link #hold}, except for a host that will detach the volume first. */
  void check(String volume, UUID array, Optional<String> detaching, boolean initiatorsStopped)
      throws IOException, InterruptedException {
    guard.checkUnused(volume, array, purpose, detaching);
    if (!initiatorsStopped) {
      checkInitiators(volume, array);
    }
  }

  /** Keeps clients away until the result is closed. */
  Closeable hold(String volume, UUID array, boolean initiatorsStopped)
      throws IOException, InterruptedException {
    Closeable held = guard.hold(volume, array, purpose);
    try {
      if (!initiatorsStopped) {
        checkInitiators(volume, array);
      }
      return held;
    } catch (IOException | RuntimeException e) {
      held.close();
      throw e;
    }
  }

  private void checkInitiators(String volume, UUID array) throws IOException {
    String because;
    try {
      List<String> initiators = users.findReturningInitiators(array);
      if (initiators.isEmpty()) {
        return;
      }
      because =
          "the latest iSCSI session of %s ended without a logout"
              .formatted(String.join(", ", initiators));
    } catch (IOException e) {
      because =
          "it is unknown whether its iSCSI initiators have logged out (%s)"
              .formatted(e.getMessage());
    }
    throw ArrayException.refused(
            ("%s cannot be %s, because %s. An initiator that returns would corrupt the"
                    + " volume with its cached data. Let it reconnect, unmount the disk and log out;"
                    + " if its host has been shut down or restarted since, use --initiators-stopped")
                .formatted(volume, purpose.participle(), because))
        .offering(ArrayException.Option.INITIATORS_STOPPED);
  }
}
