package io.mirrorctl.core.readd;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.base.CharMatcher;
import com.google.common.base.Splitter;
import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.core.env.TextRecordReader;
import java.lang.System.Logger.Level;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The persistent record of the causes of disk failures in one array. The record is needed because a
 * superblock shows only that a disk is not in use, and not whether an operator wants it to stay out
 * of the array.
 *
 * <p>Only an entry with a transient cause permits an automatic re-add. Losing the record is
 * therefore safe, because failed disks then stay out of the array until an operator re-adds them.
 *
 * @param enabledNodes the incarnations of the nodes on which the automatic re-add is enabled
 * @param disks the entries, with the most recently changed entry last
 */
public record DiskFailureRecord(
    ImmutableSortedSet<Long> enabledNodes, ImmutableList<DiskFailureHistory> disks) {
  public static final DiskFailureRecord EMPTY =
      new DiskFailureRecord(ImmutableSortedSet.of(), ImmutableList.of());

  private static final System.Logger LOG = System.getLogger(DiskFailureRecord.class.getName());
  private static final String KIND = "mirrorctl-failures";
  private static final int VERSION = 1;

  // Together, these limits keep the record within the size that ZooKeeper records may have.
  private static final int MAX_DISKS = 20;
  private static final int MAX_TEXT_LENGTH = 500;

  /**
   * The suffix of the error line that marks a spare or holds a baseline. Earlier releases discard a
   * record with an unknown line, but preserve this text.
   */
  private static final Pattern SUFFIX =
      Pattern.compile("(.*?)( \\[spare])?(?: \\[baseline ([0-9 ]+)])?", Pattern.DOTALL);

  /** Returns the entry of the disk with this device UUID. */
  public Optional<DiskFailureHistory> find(UUID device) {
    return disks.stream().filter(entry -> entry.disk().uuid().equals(device)).findFirst();
  }

  /** Returns the disk that last had this device number, or a placeholder if none is recorded. */
  public DiskId diskWithNumber(int number) {
    return disks.stream()
        .filter(entry -> entry.disk().number() == number)
        .max(Comparator.comparingLong(entry -> entry.failure().before()))
        .map(DiskFailureHistory::disk)
        .orElse(DiskId.unidentified(number));
  }

  /**
   * Records a failure. The same failure can be reported more than once, and reports can arrive in
   * any order.
   */
  public DiskFailureRecord withFailure(DiskId disk, DiskFailure report, Instant now) {
    return with(entryOf(disk, report.before()).withFailureReport(disk, report, now));
  }

  /**
   * Returns a copy of this record, updated to show that the disk is in use at the given event
   * count.
   */
  public DiskFailureRecord withDiskInUse(DiskId disk, long events) {
    return with(entryOf(disk, events).withDiskInUse(disk, events));
  }

  /**
   * Records the identity of a disk that has a role or is about to get one, unless the disk is
   * known. The entry replaces the one that an interrupted addition has left for the same number.
   */
  public DiskFailureRecord withMember(DiskId disk, long events) {
    return find(disk.uuid()).isPresent()
        ? this
        : without(entry ->
                entry.disk().number() == disk.number()
                    && entry.cause() == DiskFailureCause.NONE
                    && !entry.spare())
            .withDiskInUse(disk, events);
  }

  /** Returns whether a device number belongs to a spare or to a failed disk that may return. */
  public boolean isReserved(int number) {
    return disks.stream()
        .filter(
            entry -> entry.disk().number() == number && entry.cause() != DiskFailureCause.REMOVED)
        .anyMatch(entry -> entry.spare() || entry.cause() != DiskFailureCause.NONE);
  }

  /**
   * Records that each failed member may hold the only readable copy of some data. An entry keeps a
   * cause that takes precedence.
   */
  public DiskFailureRecord withSourceErrors() {
    DiskFailureRecord record = this;
    for (DiskFailureHistory entry : disks) {
      if (entry.cause() != DiskFailureCause.NONE && !entry.isIndependentSpare()) {
        record =
            record.with(
                entry.withCause(DiskFailureCause.SOURCE_ERRORS).withBaseline(Optional.empty()));
      }
    }
    return record;
  }

  /** Records whether a disk that is in use is a spare. */
  public DiskFailureRecord withSpare(DiskId disk, boolean spare) {
    return find(disk.uuid())
        .filter(entry -> entry.cause() == DiskFailureCause.NONE)
        .map(entry -> with(entry.withSpare(spare)))
        .orElse(this);
  }

  private DiskFailureHistory entryOf(DiskId disk, long events) {
    return find(disk.uuid())
        .orElse(
            new DiskFailureHistory(
                disk, new DiskFailure(DiskFailureCause.NONE, events, events), ImmutableList.of()));
  }

  /**
   * Fills in the identity of a disk that this record has so far known only by its device number.
   * Does nothing if the record has no placeholder entry for that number.
   */
  public DiskFailureRecord withIdentity(DiskId disk) {
    Optional<DiskFailureHistory> placeholder = find(DiskId.unidentified(disk.number()).uuid());
    if (placeholder.isEmpty()) {
      return this;
    }
    DiskFailureRecord rest = without(placeholder.get()::equals);
    return find(disk.uuid()).isPresent() ? rest : rest.with(placeholder.get().withDisk(disk));
  }

  /**
   * Applies a change to a disk's entry. Does nothing if the entry's failure or cause has changed
   * since the caller read it.
   */
  public DiskFailureRecord update(
      DiskFailureHistory seen, UnaryOperator<DiskFailureHistory> change) {
    return current(seen).map(change).map(this::with).orElse(this);
  }

  /**
   * Returns the current version of an entry that the caller read earlier. Returns empty if the
   * entry is gone, or if its failure or cause has changed since then.
   */
  public Optional<DiskFailureHistory> current(DiskFailureHistory seen) {
    return find(seen.disk().uuid())
        .filter(now ->
            now.cause() == seen.cause() && now.failure().before() == seen.failure().before());
  }

  public DiskFailureRecord withEnabledNodes(Collection<Long> nodes) {
    return new DiskFailureRecord(ImmutableSortedSet.copyOf(nodes), disks);
  }

  /** Removes the matching entries. */
  public DiskFailureRecord without(Predicate<DiskFailureHistory> obsolete) {
    return new DiskFailureRecord(
        enabledNodes, disks.stream().filter(obsolete.negate()).collect(toImmutableList()));
  }

  private DiskFailureRecord with(DiskFailureHistory entry) {
    if (disks.contains(entry)) {
      return this;
    }
    List<DiskFailureHistory> next = new ArrayList<>(disks);
    next.removeIf(old -> old.disk().uuid().equals(entry.disk().uuid()));
    next.add(entry);
    return new DiskFailureRecord(
        enabledNodes,
        ImmutableList.copyOf(next.subList(Math.max(0, next.size() - MAX_DISKS), next.size())));
  }

  static String singleLine(String text) {
    return CharMatcher.javaIsoControl()
        .replaceFrom(text.substring(0, Math.min(text.length(), MAX_TEXT_LENGTH)), '?');
  }

  /** Returns the stored form. */
  public String encode() {
    var text = new TextRecordReader.Writer(KIND, VERSION);
    enabledNodes.forEach(node -> text.line("node", node));
    for (DiskFailureHistory entry : disks) {
      text.line("disk", entry.disk().uuid(), entry.disk().number());
      text.line("name", entry.disk().name());
      text.line("failure", entry.cause(), entry.failure().before(), entry.failure().after());
      entry.failureTimes().forEach(time -> text.line("failed-at", time));
      entry.readyNodes().forEach(node -> text.line("ready", node));
      String error = entry.lastError() + suffix(entry);
      if (!error.isEmpty()) {
        text.line(entry.refused() ? "refused" : "error", error);
      }
      if (entry.returned()) {
        text.line("returned", "yes");
      }
    }
    return text.toString();
  }

  private static String suffix(DiskFailureHistory entry) {
    var text = new StringBuilder(entry.spare() ? " [spare]" : "");
    entry
        .baseline()
        .ifPresent(baseline -> {
          text.append(" [baseline ").append(baseline.events());
          baseline.traces().forEach(trace -> text.append(' ').append(trace));
          text.append(']');
        });
    return text.toString();
  }

  private static BitmapBaseline parseBaseline(String text) {
    List<Long> numbers = Splitter.on(' ').splitToStream(text).map(Long::parseLong).toList();
    return new BitmapBaseline(
        numbers.getFirst(), ImmutableList.copyOf(numbers.subList(1, numbers.size())));
  }

  /**
   * Parses the stored form. A record that is damaged or has a newer format version is treated as
   * empty.
   */
  public static DiskFailureRecord decode(String text) {
    try {
      return TextRecordReader.read(text, KIND, VERSION, DiskFailureRecord::read);
    } catch (IllegalArgumentException e) {
      LOG.log(
          Level.WARNING,
          "the record of disk failures is unreadable ({0}); mirrorctl status shows what to do about each disk that is currently faulty",
          e.getMessage());
      return EMPTY;
    }
  }

  private static DiskFailureRecord read(TextRecordReader lines) {
    DiskFailureRecord record = EMPTY.withEnabledNodes(numbers(lines, "node"));
    while (lines.nextKeyIs("disk")) {
      List<String> id = lines.words("disk", 2);
      var disk =
          new DiskId(UUID.fromString(id.get(0)), Integer.parseInt(id.get(1)), lines.value("name"));
      List<String> words = lines.words("failure", 3);
      var failure =
          new DiskFailure(
              lines.parseEnum(words.get(0), DiskFailureCause.class),
              Long.parseLong(words.get(1)),
              Long.parseLong(words.get(2)));
      var times = ImmutableList.copyOf(numbers(lines, "failed-at"));
      var ready = ImmutableSortedSet.copyOf(numbers(lines, "ready"));
      boolean refused = lines.nextKeyIs("refused");
      String key = refused ? "refused" : "error";
      Matcher error = SUFFIX.matcher(lines.nextKeyIs(key) ? lines.value(key) : "");
      boolean _ = error.matches(); // Every text matches.
      boolean returned =
          lines.nextKeyIs("returned") && lines.parseFlag(lines.value("returned"), "yes", "no");
      record =
          record.with(
              new DiskFailureHistory(
                  disk,
                  failure,
                  times,
                  ready,
                  error.group(1),
                  refused,
                  returned,
                  error.group(2) != null,
                  Optional.ofNullable(error.group(3)).map(DiskFailureRecord::parseBaseline)));
    }
    return record;
  }

  private static List<Long> numbers(TextRecordReader lines, String key) {
    return lines.all(key, 1, words -> Long.parseLong(words.getFirst()));
  }
}
