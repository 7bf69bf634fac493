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
 * Which numbers of a target belonged to arrays that are LUNs no more. A host that was connected may
 * still have such a disk open, and would write to whatever has its number now.
 *
 * @param former the first to be given up comes first; each number once
 */
record LunNumbers(ImmutableList<Former> former) {
  static final LunNumbers NONE = new LunNumbers(ImmutableList.of());

  /** More than a cluster's record takes must not come together. */
  private static final int LONGEST = 64 << 10;

  private static final ImmutableSet<String> ANY = ImmutableSet.of(TargetChange.ANY);

  /**
   * A number that was given up.
   *
   * @param array whose it was
   * @param initiators that were connected then; {@link TargetChange#ANY} stands for all
   */
  record Former(int number, UUID array, ImmutableSet<String> initiators) {
    private ImmutableSet<String> stillAmong(Collection<String> connected) {
      return connected.stream()
          .filter(one -> initiators.contains(one) || initiators.contains(TargetChange.ANY))
          .collect(toImmutableSet());
    }
  }

  /**
   * The number for an array: the one that it had; else one that nobody had; else the one that was
   * given up first of those that nobody can still mean. Empty if there is none.
   *
   * @param taken by LUNs
   * @param connected initiators
   */
  OptionalInt choose(UUID array, Set<Integer> taken, Collection<String> connected) {
    OptionalInt own = of(array);
    if (own.isPresent() && !taken.contains(own.getAsInt())) {
      return own;
    }
    Set<Integer> had = former.stream().map(Former::number).collect(toImmutableSet());
    OptionalInt fresh =
        IntStream.rangeClosed(0, TargetRecord.HIGHEST_LUN)
            .filter(number -> !taken.contains(number) && !had.contains(number))
            .findFirst();
    return fresh.isPresent()
        ? fresh
        : former.stream()
            .filter(one -> !taken.contains(one.number()))
            .filter(one -> one.stillAmong(connected).isEmpty())
            .mapToInt(Former::number)
            .findFirst();
  }

  /** The number that this array had. */
  OptionalInt of(UUID array) {
    return former.reversed().stream()
        .filter(one -> one.array().equals(array))
        .mapToInt(Former::number)
        .findFirst();
  }

  /** Whether an array had this number. */
  boolean has(int number) {
    return former.stream().anyMatch(one -> one.number() == number);
  }

  /** Which of these initiators may still have another array open under this number. */
  ImmutableSet<String> users(int number, UUID array, Collection<String> connected) {
    return former.stream()
        .filter(one -> one.number() == number && !one.array().equals(array))
        .flatMap(one -> one.stillAmong(connected).stream())
        .collect(toImmutableSet());
  }

  /** An array has given up its number while these were connected. */
  LunNumbers givenUp(int number, UUID array, Collection<String> connected) {
    var next =
        new LunNumbers(
            ImmutableList.<Former>builder()
                .addAll(taken(number).former())
                .add(new Former(number, array, ImmutableSet.copyOf(connected)))
                .build());
    return next.encode().length() <= LONGEST ? next : next.shorter();
  }

  private LunNumbers shorter() {
    return new LunNumbers(
        former.stream()
            .map(one ->
                one.initiators().size() > 1 ? new Former(one.number(), one.array(), ANY) : one)
            .collect(toImmutableList()));
  }

  /** The number is a LUN's again. */
  LunNumbers taken(int number) {
    return new LunNumbers(
        former.stream().filter(one -> one.number() != number).collect(toImmutableList()));
  }

  /** A line for each number: docs/reference/formats.md. */
  String encode() {
    return former.stream()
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
   * Reads them.
   *
   * @throws IllegalArgumentException saying what is wrong with the text
   */
  static LunNumbers decode(String text) {
    ImmutableList.Builder<Former> all = ImmutableList.builder();
    for (String line : text.lines().toList()) {
      List<String> words = Splitter.on(' ').omitEmptyStrings().splitToList(line);
      checkArgument(
          words.size() >= 2 && words.getFirst().matches("\\d{1,3}"),
          "\"%s\" is no number with the array that had it",
          line);
      all.add(
          new Former(
              Integer.parseInt(words.getFirst()),
              MdUuid.parse(words.get(1)),
              ImmutableSet.copyOf(words.subList(2, words.size()))));
    }
    return new LunNumbers(all.build());
  }
}
