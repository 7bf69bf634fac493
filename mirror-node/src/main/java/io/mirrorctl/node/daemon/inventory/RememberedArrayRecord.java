package io.mirrorctl.node.daemon.inventory;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.daemon.ArrayNameValidator;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import io.mirrorctl.node.daemon.disks.PersistentDeviceNameResolver;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * The stored description of an array that starts automatically.
 *
 * @param disks the paths, patterns and URLs at which nodes search for the array's members
 * @param forgotten whether the operator has run {@code stop --forget} for the array. The record is
 *     flagged rather than deleted. If deletion meant "stop", nodes could mistake a loss of
 *     ZooKeeper's data for an instruction to stop the array.
 */
record RememberedArrayRecord(
    String name,
    UUID uuid,
    List<String> disks,
    boolean readOnly,
    boolean coherent,
    boolean forgotten) {
  RememberedArrayRecord {
    ArrayNameValidator.check(name);
    requireNonNull(uuid);
    disks = disks.stream().map(MemberDiskScanner::checkPattern).distinct().sorted().toList();
  }

  static RememberedArrayRecord of(RunningArray array) {
    return new RememberedArrayRecord(
            array.name(),
            array.uuid(),
            List.of(),
            array.request().readOnly(),
            array.request().coherent(),
            false)
        .withDisksOf(array);
  }

  /**
   * Returns a copy of this record that includes the array's current members. If the array is not
   * degraded, the returned record omits the NBD URLs of former members, because an unreachable
   * server would delay every disk scan. Local paths are never dropped, because each host might use
   * a different path for the same disk.
   */
  RememberedArrayRecord withDisksOf(RunningArray array) {
    if (!array.uuid().equals(uuid)) {
      return this;
    }
    ArrayStatus status = array.status();
    Stream<String> kept =
        disks.stream().filter(disk -> status.degraded() || !NbdUri.hasNbdScheme(disk));
    Stream<String> current =
        status.members().stream()
            .filter(member -> !(member.state() instanceof MemberState.Faulty))
            .map(member -> PersistentDeviceNameResolver.HOST.pattern(member.disk()));
    return new RememberedArrayRecord(
        name, uuid, Stream.concat(kept, current).toList(), readOnly, coherent, forgotten);
  }

  RememberedArrayRecord asForgotten() {
    return new RememberedArrayRecord(name, uuid, disks, readOnly, coherent, true);
  }

  /**
   * Returns a copy that is coherent if the array runs in that mode. All nodes must use the same
   * mode, and LUNs depend on it. A start without the mode, or with another read-only setting, may
   * be a one-time inspection, so it changes the record only with {@code --remember}.
   */
  RememberedArrayRecord withModeOf(RunningArray array) {
    return array.uuid().equals(uuid) && array.request().coherent()
        ? new RememberedArrayRecord(name, uuid, disks, readOnly, true, forgotten)
        : this;
  }

  /** Describes a setting of this record that the running array lacks and does not change. */
  Optional<String> differenceFrom(RunningArray array) {
    if (readOnly != array.request().readOnly()) {
      return Optional.of(readOnly ? "with --readonly" : "without --readonly");
    }
    return coherent && !array.request().coherent()
        ? Optional.of("with --coherent")
        : Optional.empty();
  }

  DesiredArray toDesiredArray() {
    return new DesiredArray(
        name,
        DesiredArray.Source.REMEMBERED,
        Optional.of(uuid),
        disks,
        new DesiredArray.Settings(readOnly, coherent));
  }
}
