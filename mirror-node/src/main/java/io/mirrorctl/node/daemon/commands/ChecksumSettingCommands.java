package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import java.io.IOException;

/**
 * The commands that turn the checksums of an array on and off.
 *
 * <p>Threading: safe to call from any thread.
 */
final class ChecksumSettingCommands {

  void change(RunningArray array, NodeRequest.ChangeChecksums request) throws IOException {
    if (!validateAndResolve(array, request)) {
      array.mirror().checksums().turnOff();
    } else if (!hasChecksums(array)) {
      // A node of release 0.6 still follows this setting.
      array.mirror().checksums().turnOn(Checksums.Verify.ALL);
    }
  }

  /**
   * Describes what {@link #change} would do, and throws an exception if the change would be
   * refused.
   */
  String dryRun(RunningArray array, NodeRequest.ChangeChecksums request) throws IOException {
    boolean on = validateAndResolve(array, request);
    if (on == hasChecksums(array)) {
      return array.name() + " would stay as it is";
    }
    return on
        ? array.name() + " would get checksums, for which all its data would be read"
        : array.name() + " would lose its checksums";
  }

  /**
   * Returns whether the request causes the array's checksums to be recomputed. Checksums are
   * recomputed when the array shrinks.
   */
  boolean areRecomputed(RunningArray array, NodeRequest.Grow request) throws IOException {
    return hasChecksums(array)
        && request.sizeBytes().isPresent()
        && ArrayManagementCommands.requestedSectors(array, request) < array.status().sizeSectors();
  }

  private static boolean hasChecksums(RunningArray array) {
    return array.mirror().checksums().isEnabled();
  }

  /** Returns whether the array is to have checksums. */
  private static boolean validateAndResolve(RunningArray array, NodeRequest.ChangeChecksums request)
      throws IOException {
    if (request.on().isEmpty() && !hasChecksums(array)) {
      throw ArrayException.failed(
          "the array has no checksums with which to verify reads; add --checksums on");
    }
    boolean on = request.on().orElse(true);
    if (on) {
      array.mirror().checksums().checkOn();
    }
    return on;
  }
}
