package io.mirrorctl.cluster;

import static com.google.common.collect.ImmutableMap.toImmutableMap;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.array.internal.assembly.StartEvidence;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A voter's own copy of an {@link InSyncDisksRecord}, which it keeps in a {@link
 * LocalInSyncRecordStore} and publishes as its vote. The stored form is that of the record, so that
 * earlier releases can count the vote.
 *
 * @param events the event count at which the disks were in sync
 * @param disks the disks that the voter last knew to be in sync. The set is empty if the voter does
 *     not use the array, and such a copy never confirms a record
 * @param seen the event count of the latest record that the voter has read; empty if an earlier
 *     release wrote the copy
 */
record LocalInSyncCopy(long events, Set<UUID> disks, OptionalLong seen) {
  /** Stands for an empty set of disks, because the stored form needs at least one member. */
  private static final UUID NO_DISK = new UUID(0, 0);

  private static final String SEEN_KEY = "extension seen ";
  private static final Pattern SEEN = Pattern.compile("(?m)^" + SEEN_KEY + "(\\d{1,18})$");

  /** Returns the copy of a node that uses the array with the given members. */
  static LocalInSyncCopy of(InSyncMembers members) {
    return new LocalInSyncCopy(
        members.events(), members.disks().keySet(), OptionalLong.of(members.events()));
  }

  /**
   * Returns the copy after the voter has read the cluster's record.
   *
   * <p>A record that the voter merely finds may come from a backup. It therefore neither creates a
   * copy nor changes the disks of one. A record that is written while the voter watches is current,
   * because only a node that runs the array writes it.
   *
   * @param wasJustWritten whether the voter was notified of a write to the record
   */
  static Optional<LocalInSyncCopy> afterReading(
      Optional<LocalInSyncCopy> copy, InSyncMembers record, boolean wasJustWritten) {
    long events = record.events();
    if (wasJustWritten) {
      return Optional.of(
          copy.filter(old -> !old.disks.isEmpty()).isPresent()
              ? of(record)
              : new LocalInSyncCopy(events, Set.of(), OptionalLong.of(events)));
    }
    return copy.map(old ->
        new LocalInSyncCopy(
            old.events, old.disks, OptionalLong.of(Math.max(old.seen.orElse(old.events), events))));
  }

  StartEvidence.Vote asVote(boolean isLive) {
    return new StartEvidence.Vote(new InSyncMembers(events, unnamed(disks)), isLive, seen);
  }

  /** Returns the stored form, which is the same on every node. */
  String encode() {
    var members = new InSyncMembers(events, unnamed(disks.isEmpty() ? Set.of(NO_DISK) : disks));
    return InSyncDisksRecord.of(members).encode()
        + (seen.isPresent() ? SEEN_KEY + seen.getAsLong() + "\n" : "");
  }

  private static ImmutableMap<UUID, String> unnamed(Set<UUID> disks) {
    return disks.stream().sorted().collect(toImmutableMap(disk -> disk, _ -> "-"));
  }

  /** Parses the stored form, and returns empty if it is damaged or has an unknown version. */
  static Optional<LocalInSyncCopy> decode(String text) {
    try {
      InSyncMembers members = InSyncDisksRecord.decode(text).members();
      Matcher seen = SEEN.matcher(text);
      return Optional.of(
          new LocalInSyncCopy(
              members.events(),
              members.disks().containsKey(NO_DISK) ? Set.of() : members.disks().keySet(),
              seen.find() ? OptionalLong.of(Long.parseLong(seen.group(1))) : OptionalLong.empty()));
    } catch (IllegalArgumentException unreadable) {
      return Optional.empty();
    }
  }
}
