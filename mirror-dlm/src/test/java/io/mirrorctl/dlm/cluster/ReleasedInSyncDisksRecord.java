package io.mirrorctl.dlm.cluster;

import static com.google.common.collect.ImmutableMap.toImmutableMap;

import com.google.common.base.CharMatcher;
import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.array.ClusterPort.AvailableDisks;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.env.TextRecordReader;
import io.mirrorctl.core.format.Superblock;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.OptionalLong;
import java.util.UUID;

/**
 * The cluster's record of which disks hold the current data of an array. The record is needed
 * because a failed disk receives no more writes, so its own superblock never says that it is stale.
 *
 * <p>The record itself may be out of date. Earlier releases and Linux md do not update the record,
 * and ZooKeeper may have been restored from a backup. For example, the record might still list a
 * disk as dropped although the disk has been re-added and is not stale. The disk's event count
 * shows whether the disk was re-added. Because the record may be out of date, only {@link
 * ReleasedDegradedStartSafetyCheck} can conclude that a disk is current.
 *
 * @param dropped the disks that are no longer in sync, oldest first. Each disk maps to the last
 *     event count at which the disk was in sync
 * @param since the event count at which the set of in-sync members last changed
 * @param seal the number of cluster joins that the {@link ClusterJoinCounter} had not counted when
 *     this record was last known to be complete. Empty if the record may be incomplete
 */
record ReleasedInSyncDisksRecord(
    InSyncMembers members, ImmutableMap<UUID, Long> dropped, long since, OptionalLong seal) {
  static final int MAX_DROPPED = 64;

  /**
   * The maximum length of a stored disk name. Names appear only in messages, so long names are
   * truncated to bound the record's size.
   */
  private static final int MAX_NAME_LENGTH = 1024;

  /**
   * The maximum amount by which an up-to-date disk's event count can lag behind this record. A
   * crash can leave a member's event count lower by one than that of the other members. In
   * addition, when the array starts, the record's event count is higher by one than that of the
   * superblocks.
   */
  private static final int MAX_LAG = 2;

  private static final String KIND = "mirrorctl-in-sync";
  private static final int VERSION = 1;

  /** Returns an initial record, which lists the given members and no dropped disks. */
  static ReleasedInSyncDisksRecord of(InSyncMembers members) {
    return new ReleasedInSyncDisksRecord(
        members, ImmutableMap.of(), members.events(), OptionalLong.empty());
  }

  /** Returns the record that replaces this one after the member disks have changed. */
  ReleasedInSyncDisksRecord with(InSyncMembers next) {
    Map<UUID, Long> all = new LinkedHashMap<>(dropped);
    members.disks().keySet().forEach(device -> all.put(device, members.events()));
    all.keySet().removeAll(next.disks().keySet());
    return new ReleasedInSyncDisksRecord(
        next,
        all.entrySet().stream()
            .skip(Math.max(0, all.size() - MAX_DROPPED))
            .collect(toImmutableMap(Map.Entry::getKey, Map.Entry::getValue)),
        hasSameDisks(next) ? Math.min(since, next.events()) : next.events(),
        seal);
  }

  ReleasedInSyncDisksRecord withSeal(OptionalLong value) {
    return new ReleasedInSyncDisksRecord(members, dropped, since, value);
  }

  /**
   * Returns whether a node's copy of the record includes the most recent change of the in-sync
   * members.
   */
  boolean isConfirmedBy(InSyncMembers copy) {
    return hasSameDisks(copy) && copy.events() >= since;
  }

  private boolean hasSameDisks(InSyncMembers other) {
    return members.disks().keySet().equals(other.disks().keySet());
  }

  /**
   * Returns whether this record has the same event count and the same members as {@code other}. The
   * names of the disks are not compared.
   */
  boolean matches(InSyncMembers other) {
    return members.events() == other.events() && hasSameDisks(other);
  }

  /**
   * Returns whether starting the array from these disks would serve stale data. This record is
   * ignored if all disks are present and each has a lower event count than the record. The record
   * can be newer than all disks if a start of the array failed, or if the whole array was restored
   * from a backup. In both cases, no newer disk exists, so the superblocks determine which disks
   * are current.
   */
  boolean forbidsStartFrom(AvailableDisks disks) {
    boolean obsolete =
        !disks.membersMissing()
            && members.disks().keySet().stream()
                .map(disks.events()::get)
                .allMatch(events -> events != null && events < members.events());
    return !obsolete
        && disks.inSync().values().stream().allMatch(disk -> isStale(disk, disks.membersMissing()));
  }

  /**
   * Returns whether a disk is stale. A disk is stale if its superblock says "in sync" but the array
   * has continued without the disk.
   *
   * @param membersMissing whether the available superblocks list members that are not available
   */
  boolean isStale(Superblock disk, boolean membersMissing) {
    if (members.disks().containsKey(disk.deviceUuid())) {
      // A member that lags further was restored from a snapshot or a backup.
      return disk.events() < members.events() - MAX_LAG;
    }
    // The disk is unchanged since it was dropped. After a forced start from an older disk, a
    // dropped disk's event count can even exceed the array's.
    if (disk.events() <= dropped.getOrDefault(disk.deviceUuid(), -1L)) {
      return true;
    }
    // If no member is missing, this disk was started on its own or belongs to a re-created array,
    // and is not stale. An interrupted membership change is not counted as an event, because no
    // write has followed it.
    long events = disk.isSettled() ? disk.events() : disk.events() - 1;
    return membersMissing && events <= members.events();
  }

  String encode() {
    var text = new TextRecordReader.Writer(KIND, VERSION);
    text.line("events", members.events());
    members.disks().forEach((device, name) -> text.line("member", device, printable(name)));
    dropped.forEach((device, events) -> text.line("dropped", device, events));
    if (since != members.events()) {
      text.line("extension", "since", since);
    }
    seal.ifPresent(joins -> text.line("extension", "seal", joins));
    return text.toString();
  }

  private static String printable(String name) {
    return CharMatcher.javaIsoControl()
        .replaceFrom(name.substring(0, Math.min(name.length(), MAX_NAME_LENGTH)), '?');
  }

  /**
   * Parses a record. Later releases are allowed to append further lines with the key {@code
   * extension}. Unknown extensions are ignored, and are dropped when the record is replaced,
   * because this release cannot keep them up to date.
   *
   * @throws IllegalArgumentException if the text is damaged or has an unknown version
   */
  static ReleasedInSyncDisksRecord decode(String text) {
    return TextRecordReader.read(text, KIND, VERSION, ReleasedInSyncDisksRecord::read);
  }

  private static ReleasedInSyncDisksRecord read(TextRecordReader lines) {
    long events = lines.number("events", 0, Long.MAX_VALUE);
    var disks = ImmutableMap.<UUID, String>builder();
    do {
      List<String> words = lines.words("member");
      String name = String.join(" ", words.subList(1, words.size()));
      disks.put(UUID.fromString(words.getFirst()), printable(name));
    } while (lines.nextKeyIs("member"));
    var dropped = ImmutableMap.<UUID, Long>builder();
    while (lines.nextKeyIs("dropped")) {
      List<String> words = lines.words("dropped", 2);
      dropped.put(
          UUID.fromString(words.get(0)), lines.parseNumber(words.get(1), 0, Long.MAX_VALUE));
    }
    long since = events;
    OptionalLong seal = OptionalLong.empty();
    while (lines.nextKeyIs("extension")) {
      List<String> words = lines.words("extension");
      switch (words.getFirst()) {
        case "since" -> since = lines.parseNumber(words.getLast(), 0, events);
        case "seal" ->
            seal = OptionalLong.of(lines.parseNumber(words.getLast(), 0, Long.MAX_VALUE));
        default -> {}
      }
    }
    return new ReleasedInSyncDisksRecord(
        new InSyncMembers(events, disks.buildOrThrow()), dropped.buildOrThrow(), since, seal);
  }
}
