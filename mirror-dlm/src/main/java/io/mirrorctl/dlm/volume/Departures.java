package io.mirrorctl.dlm.volume;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.core.readd.DiskFailure;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.dlm.volume.VolumeRecord.Copy;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The state in which files have left one volume. It proves that a file is merely old, even after
 * all of its peers have been replaced. The components are the keys of the stored form.
 */
public record Departures(List<Departure> files) {
  public static final Departures NONE = new Departures(List.of());

  /**
   * The departure of one file.
   *
   * @param events the highest event count that the volume can have written to the file
   * @param remaining the device numbers of the in-sync members that continued without it
   */
  public record Departure(VolumeFile file, long events, List<Integer> remaining) {
    public Departure {
      requireNonNull(file);
      remaining = List.copyOf(remaining);
    }
  }

  public Departures {
    files = List.copyOf(files);
  }

  Optional<Departure> of(VolumeFile file) {
    return files.stream().filter(one -> one.file().equals(file)).findFirst();
  }

  Departures without(VolumeFile file) {
    return new Departures(files.stream().filter(one -> !one.file().equals(file)).toList());
  }

  /** Adds the members that are out of use, and drops the files that are in use again or gone. */
  Departures updated(VolumeRecord record, MemberSnapshot members, DiskFailureRecord failures) {
    return new Departures(
        record
            .claimedFiles()
            .filter(file -> !members.isInUse(file))
            .flatMap(file ->
                record
                    .copy(file)
                    .map(copy -> latest(copy, members, failures))
                    .or(() -> of(file))
                    .stream())
            .toList());
  }

  private Departure latest(Copy copy, MemberSnapshot members, DiskFailureRecord failures) {
    VolumeFile file = copy.file();
    long now = members.status().events();
    // An interrupted change of the members can leave a new file ahead of the array.
    long events =
        copy.replaces().isPresent()
            ? now + DiskFailure.MAX_LAG
            : failures.disks().stream()
                .filter(entry -> file.matches(entry.disk().name()))
                .map(
                    entry -> entry.cause() == DiskFailureCause.NONE ? now : entry.failure().after())
                .max(Long::compare)
                .or(() -> of(file).map(Departure::events))
                .orElse(now);
    if (failures.disks().stream()
        .anyMatch(entry -> file.matches(entry.disk().name()) && entry.wasFoundChanged())) {
      return new Departure(
          file, events, List.of()); // Without peers, it never counts as merely old.
    }
    Optional<Departure> known = of(file);
    if (known.isPresent() && known.get().events() == events) {
      return known.get();
    }
    // An interrupted re-add extends the failure, but may leave the file with its former peers.
    Stream<Integer> former =
        known.filter(left -> isSameFailure(left, failures)).stream()
            .flatMap(left -> left.remaining().stream());
    Stream<Integer> current = remainingAfter(events, file, members, failures);
    return new Departure(file, events, Stream.concat(former, current).distinct().toList());
  }

  private static boolean isSameFailure(Departure left, DiskFailureRecord failures) {
    return failures.disks().stream()
        .filter(entry -> left.file().matches(entry.disk().name()))
        .anyMatch(entry ->
            entry.cause() != DiskFailureCause.NONE && entry.failure().before() < left.events());
  }

  /** A member that continued without the file may itself have left before this is recorded. */
  private static Stream<Integer> remainingAfter(
      long events, VolumeFile file, MemberSnapshot members, DiskFailureRecord failures) {
    Stream<Integer> leftLater =
        failures.disks().stream()
            .filter(entry -> entry.disk().isIdentified() && !file.matches(entry.disk().name()))
            .filter(entry ->
                entry.cause() != DiskFailureCause.NONE && entry.failure().before() >= events)
            .map(entry -> entry.disk().number());
    return Stream.concat(members.inSyncNumbers().stream(), leftLater);
  }
}
