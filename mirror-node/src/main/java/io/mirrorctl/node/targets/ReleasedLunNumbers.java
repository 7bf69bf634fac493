package io.mirrorctl.node.targets;

import static com.google.common.base.Preconditions.checkArgument;
import static com.google.common.collect.ImmutableList.toImmutableList;
import static com.google.common.collect.ImmutableSet.toImmutableSet;
import static java.util.stream.Collectors.joining;

import com.google.common.base.Splitter;
import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.format.MdUuid;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.OptionalInt;
import java.util.Set;
import java.util.UUID;
import java.util.stream.IntStream;

/**
 * The LUN numbers that a target released when arrays were unmapped. A host that was connected when
 * an array was unmapped might still have the array's LUN open as a disk. If the number were reused,
 * that host would write to the wrong array.
 *
 * @param released the released numbers, oldest first; each number appears once
 */
record ReleasedLunNumbers(ImmutableList<ReleasedNumber> released) {
  static final ReleasedLunNumbers NONE = new ReleasedLunNumbers(ImmutableList.of());

  /** The maximum length of the encoded text, which must fit into a cluster record. */
  private static final int MAX_ENCODED_LENGTH = 64 << 10;

  private static final ImmutableSet<String> ANY = ImmutableSet.of(TargetChangeRequest.ANY);

  /**
   * A LUN number that was released.
   *
   * @param array the array that had the number
   * @param initiators the initiators that were connected at the time; {@link
   *     TargetChangeRequest#ANY} represents all initiators
   */
  record ReleasedNumber(int number, UUID array, ImmutableSet<String> initiators) {
    private ImmutableSet<String> stillConnected(Collection<String> connected) {
      return connected.stream()
          .filter(one -> initiators.contains(one) || initiators.contains(TargetChangeRequest.ANY))
          .collect(toImmutableSet());
    }
  }

  /**
   * Chooses a LUN number for an array. The first choice is the array's previous number, the second
   * choice is a number that was never used, and the last choice is the number that was released
   * longest ago. A released number is skipped if a connected initiator might still have the LUN
   * with that number open. Returns empty if no number qualifies.
   *
   * @param taken the numbers of the current LUNs
   * @param connected the connected initiators
   */
  OptionalInt choose(UUID array, Set<Integer> taken, Collection<String> connected) {
    OptionalInt previous = previousNumberOf(array);
    if (previous.isPresent() && !taken.contains(previous.getAsInt())) {
      return previous;
    }
    Set<Integer> everUsed = released.stream().map(ReleasedNumber::number).collect(toImmutableSet());
    OptionalInt fresh =
        IntStream.rangeClosed(0, TargetRecord.MAX_LUN)
            .filter(number -> !taken.contains(number) && !everUsed.contains(number))
            .findFirst();
    return fresh.isPresent()
        ? fresh
        : released.stream()
            .filter(one -> !taken.contains(one.number()))
            .filter(one -> one.stillConnected(connected).isEmpty())
            .mapToInt(ReleasedNumber::number)
            .findFirst();
  }

  /** Returns the array's most recent LUN number. */
  OptionalInt previousNumberOf(UUID array) {
    return released.reversed().stream()
        .filter(one -> one.array().equals(array))
        .mapToInt(ReleasedNumber::number)
        .findFirst();
  }

  /** Returns whether the number belonged to an array that was unmapped. */
  boolean wasReleased(int number) {
    return released.stream().anyMatch(one -> one.number() == number);
  }

  /**
   * Returns the connected initiators that might still associate this LUN number with a different
   * array.
   */
  ImmutableSet<String> staleInitiators(int number, UUID array, Collection<String> connected) {
    return released.stream()
        .filter(one -> one.number() == number && !one.array().equals(array))
        .flatMap(one -> one.stillConnected(connected).stream())
        .collect(toImmutableSet());
  }

  /**
   * Returns a copy of this list with one more released LUN number. The new entry records which
   * array had the number, and which initiators were connected when the number was released.
   */
  ReleasedLunNumbers withReleased(int number, UUID array, Collection<String> connected) {
    var next =
        new ReleasedLunNumbers(
            ImmutableList.<ReleasedNumber>builder()
                .addAll(withReused(number).released())
                .add(new ReleasedNumber(number, array, ImmutableSet.copyOf(connected)))
                .build());
    return next.encode().length() <= MAX_ENCODED_LENGTH ? next : next.compacted();
  }

  private ReleasedLunNumbers compacted() {
    return new ReleasedLunNumbers(
        released.stream()
            .map(one ->
                one.initiators().size() > 1
                    ? new ReleasedNumber(one.number(), one.array(), ANY)
                    : one)
            .collect(toImmutableList()));
  }

  /**
   * Returns a copy of this list without the given LUN number, because that number has been assigned
   * again.
   */
  ReleasedLunNumbers withReused(int number) {
    return new ReleasedLunNumbers(
        released.stream().filter(one -> one.number() != number).collect(toImmutableList()));
  }

  /** Encodes one line for each number. See docs/reference/formats.md. */
  String encode() {
    return released.stream()
        .map(one -> {
          List<String> words = new ArrayList<>();
          words.add(Integer.toString(one.number()));
          words.add(MdUuid.format(one.array()));
          words.addAll(one.initiators());
          return String.join(" ", words) + "\n";
        })
        .collect(joining());
  }

  /**
   * Parses the text that {@link #encode} returns.
   *
   * @throws IllegalArgumentException if the text is invalid; the message describes the problem
   */
  static ReleasedLunNumbers decode(String text) {
    ImmutableList.Builder<ReleasedNumber> all = ImmutableList.builder();
    for (String line : text.lines().toList()) {
      List<String> words = Splitter.on(' ').omitEmptyStrings().splitToList(line);
      checkArgument(
          words.size() >= 2 && words.getFirst().matches("\\d{1,3}"),
          "\"%s\" is not a LUN number followed by the UUID of its array",
          line);
      all.add(
          new ReleasedNumber(
              Integer.parseInt(words.getFirst()),
              MdUuid.parse(words.get(1)),
              ImmutableSet.copyOf(words.subList(2, words.size()))));
    }
    return new ReleasedLunNumbers(all.build());
  }
}
