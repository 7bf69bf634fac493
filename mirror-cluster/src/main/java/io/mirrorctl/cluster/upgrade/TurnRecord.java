package io.mirrorctl.cluster.upgrade;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.dlm.store.Bytes;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * The stored reservation, which says which host may restart its services.
 *
 * @param holder the name of the host that has the turn
 * @param goals what the holder must restore before its turn ends. Only the holder interprets these
 *     lines, which let its next command resume
 */
public record TurnRecord(Optional<String> holder, Set<String> goals) {
  /** The record while no host has the turn. */
  public static final TurnRecord FREE = new TurnRecord(Optional.empty(), Set.of());

  private static final String HEADER = "mirrorctl-upgrade 1";
  private static final String HOST = "host ";
  private static final String GOAL = "restore ";

  /** Rejects values that cannot be stored. */
  public TurnRecord {
    goals = ImmutableSortedSet.copyOf(goals);
    checkArgument(holder.isPresent() || goals.isEmpty(), "goals require a holder");
    holder.ifPresent(TurnRecord::checkLine);
    goals.forEach(TurnRecord::checkLine);
  }

  private static void checkLine(String text) {
    checkArgument(
        !text.isEmpty() && text.chars().noneMatch(Character::isISOControl),
        "a value is empty or contains a control character");
  }

  /** Returns the stored form. */
  public Bytes encode() {
    var text = new StringBuilder(HEADER + "\n");
    holder.ifPresent(host -> text.append(HOST).append(host).append('\n'));
    goals.forEach(goal -> text.append(GOAL).append(goal).append('\n'));
    return Bytes.utf8(text.toString());
  }

  /** Decodes a record. The result is empty if the record is damaged or of another version. */
  public static Optional<TurnRecord> decode(Bytes data) {
    List<String> lines = data.text().lines().toList();
    try {
      var record =
          new TurnRecord(values(lines, HOST).stream().findFirst(), Set.copyOf(values(lines, GOAL)));
      return Optional.of(record).filter(_ -> record.encode().equals(data));
    } catch (IllegalArgumentException e) {
      return Optional.empty();
    }
  }

  private static List<String> values(List<String> lines, String key) {
    return lines.stream()
        .filter(line -> line.startsWith(key))
        .map(line -> line.substring(key.length()))
        .toList();
  }
}
