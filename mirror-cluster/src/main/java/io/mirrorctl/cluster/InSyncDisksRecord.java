package io.mirrorctl.cluster;

import static com.google.common.collect.ImmutableMap.toImmutableMap;

import com.google.common.base.CharMatcher;
import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.array.internal.assembly.StartEvidence;
import io.mirrorctl.core.env.TextRecordReader;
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
 * shows whether the disk was re-added. Because the record may be out of date, it proves that a disk
 * is current only together with the votes that {@link DegradedStartSafetyCheck} gathers.
 *
 * @param dropped the disks that are no longer in sync, oldest first. Each disk maps to the last
 *     event count at which the disk was in sync
 * @param since the event count at which the set of in-sync members last changed
 * @param seal the number of cluster joins that the {@link ClusterJoinCounter} had not counted when
 *     this record was last known to be complete. Empty if the record may be incomplete
 */
record InSyncDisksRecord(
    InSyncMembers members, ImmutableMap<UUID, Long> dropped, long since, OptionalLong seal) {
  static final int MAX_DROPPED = 64;

  /**
   * The maximum length of a stored disk name. Names appear only in messages, so long names are
   * truncated to bound the record's size.
   */
  private static final int MAX_NAME_LENGTH = 1024;

  private static final String KIND = "mirrorctl-in-sync";
  private static final int VERSION = 1;

  /** Returns an initial record, which lists the given members and no dropped disks. */
  static InSyncDisksRecord of(InSyncMembers members) {
    return new InSyncDisksRecord(
        members, ImmutableMap.of(), members.events(), OptionalLong.empty());
  }

  /** Returns the record that replaces this one after the member disks have changed. */
  InSyncDisksRecord with(InSyncMembers next) {
    Map<UUID, Long> all = new LinkedHashMap<>(dropped);
    members.disks().keySet().forEach(device -> all.put(device, members.events()));
    all.keySet().removeAll(next.disks().keySet());
    return new InSyncDisksRecord(
        next,
        all.entrySet().stream()
            .skip(Math.max(0, all.size() - MAX_DROPPED))
            .collect(toImmutableMap(Map.Entry::getKey, Map.Entry::getValue)),
        hasSameDisks(next) ? Math.min(since, next.events()) : next.events(),
        seal);
  }

  InSyncDisksRecord withSeal(OptionalLong value) {
    return new InSyncDisksRecord(members, dropped, since, value);
  }

  StartEvidence.InSyncRecord asEvidence() {
    return new StartEvidence.InSyncRecord(members, dropped, since, seal);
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
  static InSyncDisksRecord decode(String text) {
    return TextRecordReader.read(text, KIND, VERSION, InSyncDisksRecord::read);
  }

  private static InSyncDisksRecord read(TextRecordReader lines) {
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
    return new InSyncDisksRecord(
        new InSyncMembers(events, disks.buildOrThrow()), dropped.buildOrThrow(), since, seal);
  }
}
