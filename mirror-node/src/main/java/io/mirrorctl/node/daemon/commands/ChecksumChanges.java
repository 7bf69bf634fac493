package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.arrays.NodeArray;
import java.io.IOException;
import java.util.Locale;
import java.util.Optional;

/**
 * Turns the checksums of an array on and off, and changes which reads are verified.
 *
 * <p>Threading: any thread.
 */
final class ChecksumChanges {

  void change(NodeArray array, NodeRequest.ChangeChecksums request) throws IOException {
    Optional<Checksums.Verify> next = checked(array, request);
    if (next.isEmpty()) {
      array.mirror().checksums().turnOff();
    } else if (!next.equals(now(array))) {
      array.mirror().checksums().turnOn(next.get());
    }
  }

  /** What {@link #change} would do; fails as it would. */
  String wouldChange(NodeArray array, NodeRequest.ChangeChecksums request) throws IOException {
    Optional<Checksums.Verify> next = checked(array, request);
    if (next.equals(now(array))) {
      return array.name() + " would stay as it is";
    }
    if (next.isEmpty()) {
      return array.name() + " would lose its checksums";
    }
    return now(array).isEmpty()
        ? array.name() + " would get checksums, for which all its data would be read"
        : "%s would verify %s reads"
            .formatted(array.name(), next.get().name().toLowerCase(Locale.ROOT));
  }

  /** Returns whether the request shrinks an array with checksums, which are then computed again. */
  boolean areRecomputed(NodeArray array, NodeRequest.Grow request) throws IOException {
    return now(array).isPresent()
        && request.sizeBytes().isPresent()
        && DiskCommands.sectors(array, request) < array.status().sizeSectors();
  }

  /** Which reads are verified; empty without checksums. */
  private static Optional<Checksums.Verify> now(NodeArray array) {
    return array.mirror().checksums().status().map(Checksums.Status::verify);
  }

  private Optional<Checksums.Verify> checked(NodeArray array, NodeRequest.ChangeChecksums request)
      throws IOException {
    Optional<Checksums.Verify> now = now(array);

    if (request.on().isEmpty() && now.isEmpty()) {
      throw ArrayException.failed("it has no checksums to verify reads with; add --checksums on");
    }
    Optional<Checksums.Verify> next =
        request.on().orElse(true)
            ? Optional.of(request.verifyReads().or(() -> now).orElse(Checksums.Verify.CACHED))
            : Optional.empty();
    if (next.isPresent()) {
      array.mirror().checksums().checkOn();
    }
    return next;
  }
}
