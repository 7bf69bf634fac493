package io.mirrorctl.node.targets;

import static com.google.common.base.Preconditions.checkArgument;
import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.collect.ImmutableSet;
import java.net.URLDecoder;
import java.net.URLEncoder;
import java.util.List;
import java.util.Optional;
import java.util.function.LongPredicate;
import java.util.function.Predicate;
import java.util.stream.Stream;

/**
 * The stored list of the initiators that have logged in to a target and have not logged out since;
 * see docs/reference/formats.md. Such an initiator may still cache the data of the target's LUNs.
 * Every change is idempotent.
 *
 * @param entries the oldest first
 */
record UnfinishedSessions(ImmutableSet<Entry> entries) {
  static final UnfinishedSessions NONE = new UnfinishedSessions(ImmutableSet.of());

  private static final String HEADER = "mirrorctl-sessions 1\n";

  /** The head of an entry whose sessions are known to have ended. */
  private static final long LOST = -1;

  /** The limit that keeps the record small if a target allows any initiator. */
  private static final int MAX_CHARACTERS = 64 << 10;

  /** An initiator, and the incarnation of the head at which it logged in. */
  record Entry(String initiator, long head) {
    private boolean hasEnded(LongPredicate isGone) {
      return head == LOST || isGone.test(head);
    }

    private String line() {
      return head + " " + URLEncoder.encode(initiator, UTF_8) + "\n";
    }
  }

  List<String> initiators() {
    return entries.stream().map(Entry::initiator).distinct().toList();
  }

  /** Adds a login. It replaces the initiator's entries at heads that no longer run. */
  UnfinishedSessions withLogin(String initiator, long head, LongPredicate isGone) {
    return without(
            one -> one.initiator.equals(initiator) && one.head != head && one.hasEnded(isGone))
        .with(new Entry(initiator, head));
  }

  /** Records that the initiator's last session at a head has ended without a logout. */
  UnfinishedSessions withLoss(String initiator, long head) {
    var open = new Entry(initiator, head);
    return entries.contains(open) ? without(open::equals).with(new Entry(initiator, LOST)) : this;
  }

  /**
   * Records that the initiator has logged out of its last session at a head. That also settles the
   * sessions that it lost earlier, but not those that it has at other heads.
   */
  UnfinishedSessions withLogout(String initiator, long head, LongPredicate isGone) {
    return without(
        one -> one.initiator.equals(initiator) && (one.head == head || one.hasEnded(isGone)));
  }

  private UnfinishedSessions without(Predicate<Entry> removed) {
    return new UnfinishedSessions(
        ImmutableSet.copyOf(entries.stream().filter(removed.negate()).toList()));
  }

  private UnfinishedSessions with(Entry entry) {
    List<Entry> all = Stream.concat(entries.stream(), Stream.of(entry)).distinct().toList();
    int characters = all.stream().mapToInt(one -> one.line().length()).sum();
    int first = 0;
    for (; characters > MAX_CHARACTERS; first++) {
      characters -= all.get(first).line().length();
    }
    return new UnfinishedSessions(ImmutableSet.copyOf(all.subList(first, all.size())));
  }

  /** Returns the stored form, which is empty if there are no entries. */
  Optional<String> encode() {
    return entries.isEmpty()
        ? Optional.empty()
        : Optional.of(HEADER + String.join("", entries.stream().map(Entry::line).toList()));
  }

  /**
   * Parses the stored form.
   *
   * @throws IllegalArgumentException if the text is invalid
   */
  static UnfinishedSessions decode(Optional<String> text) {
    if (text.isEmpty()) {
      return NONE;
    }
    checkArgument(text.get().startsWith(HEADER), "its header is unknown");
    var entries = ImmutableSet.<Entry>builder();
    for (String line : text.get().lines().skip(1).toList()) {
      String[] fields = line.split(" ", -1);
      checkArgument(fields.length == 2, "one of its lines is invalid");
      entries.add(new Entry(URLDecoder.decode(fields[1], UTF_8), Long.parseLong(fields[0])));
    }
    return new UnfinishedSessions(entries.build());
  }
}
