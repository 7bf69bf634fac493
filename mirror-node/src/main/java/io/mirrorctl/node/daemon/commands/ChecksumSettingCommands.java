package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import java.io.IOException;
import java.util.Locale;
import java.util.Optional;

/**
 * The commands that turn the checksums of an array on and off, and that change which reads are
 * verified.
 *
 * <p>Threading: safe to call from any thread.
 */
final class ChecksumSettingCommands {

  void change(RunningArray array, NodeRequest.ChangeChecksums request) throws IOException {
    Optional<Checksums.Verify> next = validateAndResolveMode(array, request);
    if (next.isEmpty()) {
      array.mirror().checksums().turnOff();
    } else if (!next.equals(currentMode(array))) {
      array.mirror().checksums().turnOn(next.get());
    }
  }

  /**
   * Describes what {@link #change} would do, and throws an exception if the change would be
   * refused.
   */
  String dryRun(RunningArray array, NodeRequest.ChangeChecksums request) throws IOException {
    Optional<Checksums.Verify> next = validateAndResolveMode(array, request);
    if (next.equals(currentMode(array))) {
      return array.name() + " would stay as it is";
    }
    if (next.isEmpty()) {
      return array.name() + " would lose its checksums";
    }
    return currentMode(array).isEmpty()
        ? array.name() + " would get checksums, for which all its data would be read"
        : "%s would verify %s reads"
            .formatted(array.name(), next.get().name().toLowerCase(Locale.ROOT));
  }

  /**
   * Returns whether the request causes the array's checksums to be recomputed. Checksums are
   * recomputed when the array shrinks.
   */
  boolean areRecomputed(RunningArray array, NodeRequest.Grow request) throws IOException {
    return currentMode(array).isPresent()
        && request.sizeBytes().isPresent()
        && ArrayManagementCommands.requestedSectors(array, request) < array.status().sizeSectors();
  }

  /** Returns which reads are verified, or an empty result if the array has no checksums. */
  private static Optional<Checksums.Verify> currentMode(RunningArray array) {
    return array.mirror().checksums().status().map(Checksums.Status::verify);
  }

  private Optional<Checksums.Verify> validateAndResolveMode(
      RunningArray array, NodeRequest.ChangeChecksums request) throws IOException {
    Optional<Checksums.Verify> current = currentMode(array);

    if (request.on().isEmpty() && current.isEmpty()) {
      throw ArrayException.failed(
          "the array has no checksums with which to verify reads; add --checksums on");
    }
    Optional<Checksums.Verify> next =
        request.on().orElse(true)
            ? Optional.of(request.verifyReads().or(() -> current).orElse(Checksums.Verify.CACHED))
            : Optional.empty();
    if (next.isPresent()) {
      array.mirror().checksums().checkOn();
    }
    return next;
  }
}
