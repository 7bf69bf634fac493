package io.mirrorctl.node.daemon.commands;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.arrays.NodeArray;
import io.mirrorctl.node.daemon.arrays.SlotNames;
import java.io.IOException;
import java.util.Locale;
import java.util.Optional;

/**
 * Turns the checksums of an array on and off, and changes which reads are verified.
 *
 * <p>Threading: any thread.
 */
record ChecksumChanges(SlotNames slots) {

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

  /**
   * Refuses another size for an array whose checksums cannot move now.
   *
   * @return whether its checksums would be made anew
   */
  boolean checkResize(NodeArray array, NodeRequest.Grow request) throws IOException {
    boolean moves =
        now(array).isPresent()
            && request.sizeBytes().isPresent()
            && DiskCommands.sectors(array, request) != array.status().sizeSectors();
    if (moves) {
      checkAlone(array, "it has checksums, so its size can change");
    }
    return moves;
  }

  /** Which reads are verified; empty without checksums. */
  private static Optional<Checksums.Verify> now(NodeArray array) {
    return array.mirror().checksums().status().map(Checksums.Status::verify);
  }

  private Optional<Checksums.Verify> checked(NodeArray array, NodeRequest.ChangeChecksums request)
      throws IOException {
    Optional<Checksums.Verify> now = now(array);
    if (request.verifyReads().isPresent() && array.status().bitmapKind() == BitmapKind.CLUSTERED) {
      throw ArrayException.failed(
          ("reads of a clustered array are not verified, so omit --verify-reads;"
                  + " mirrorctl check %s --mend finds and repairs incorrect data")
              .formatted(array.name()));
    }
    if (request.on().isEmpty() && now.isEmpty()) {
      throw ArrayException.failed("it has no checksums to verify reads with; add --checksums on");
    }
    Optional<Checksums.Verify> next =
        request.on().orElse(true)
            ? Optional.of(request.verifyReads().or(() -> now).orElse(Checksums.Verify.CACHED))
            : Optional.empty();
    if (next.isPresent()) {
      array.mirror().checksums().checkOn(next.get());
    }
    if (next.isPresent() != now.isPresent()) {
      checkAlone(array, "checksums can be turned on or off");
    }
    return next;
  }

  private void checkAlone(NodeArray array, String what) throws IOException {
    String others =
        slots.ofOthers(array).stream()
            .filter(slot -> slot.state().equals("active"))
            .map(ArrayDetail.Slot::node)
            .collect(joining(", "));
    if (!others.isEmpty()) {
      throw ArrayException.failed(
          ("%s only while no other node has it in use, but it is running on %s; stop it"
                  + " there first, and assemble it again afterwards")
              .formatted(what, others));
    }
  }
}
