package io.mirrorctl.volume.state;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.core.readd.DiskFailure;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.volume.state.VolumeRecord.Copy;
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

  /** Returns the latest departure of a file. */
  Optional<Departure> of(VolumeFile file) {
    return allOf(file).findFirst();
  }

  /** Returns each state in which a file may be, starting with the latest. */
  public Stream<Departure> allOf(VolumeFile file) {
    return files.stream().filter(one -> one.file().equals(file));
  }

  public Departures without(VolumeFile file) {
    return new Departures(files.stream().filter(one -> !one.file().equals(file)).toList());
  }

  /** Adds the members that are out of use, and drops the files that are in use again or gone. */
  public Departures updated(VolumeRecord record, MemberView members, DiskFailureRecord failures) {
    return new Departures(
        record
            .claimedFiles()
            .filter(file -> !members.isInUse(file))
            .flatMap(file ->
                record
                    .copy(file)
                    .map(copy -> withEarlier(latest(copy, members, failures), failures))
                    .orElseGet(() -> allOf(file)))
            .toList());
  }

  /**
   * Adds the earlier departures in the same failure that name other peers. An interrupted re-add
   * extends the failure, but may leave the file in its former state.
   */
  private Stream<Departure> withEarlier(Departure latest, DiskFailureRecord failures) {
    Stream<Departure> earlier =
        allOf(latest.file())
            .filter(left ->
                !latest.remaining().isEmpty() && !latest.remaining().containsAll(left.remaining()))
            .filter(left -> !hasReturnedAfter(left, failures));
    return Stream.concat(Stream.of(latest), earlier);
  }

  private static boolean hasReturnedAfter(Departure left, DiskFailureRecord failures) {
    return failures.disks().stream()
        .filter(entry -> left.file().matches(entry.disk().name()))
        .anyMatch(entry -> entry.failure().before() >= left.events());
  }

  private Departure latest(Copy copy, MemberView members, DiskFailureRecord failures) {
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
    return of(file)
        .filter(known -> known.events() == events)
        .orElseGet(
            () -> new Departure(file, events, remainingAfter(events, file, members, failures)));
  }

  /** A member that continued without the file may itself have left before this is recorded. */
  private static List<Integer> remainingAfter(
      long events, VolumeFile file, MemberView members, DiskFailureRecord failures) {
    Stream<Integer> leftLater =
        failures.disks().stream()
            .filter(entry -> entry.disk().isIdentified() && !file.matches(entry.disk().name()))
            .filter(entry ->
                entry.cause() != DiskFailureCause.NONE && entry.failure().before() >= events)
            .map(entry -> entry.disk().number());
    return Stream.concat(members.inSyncNumbers().stream(), leftLater).distinct().toList();
  }
}
