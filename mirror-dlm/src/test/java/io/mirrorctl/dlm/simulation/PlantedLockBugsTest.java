package io.mirrorctl.dlm.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import io.mirrorctl.dlm.lock.LockLife;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantedClasses;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.function.BiFunction;
import java.util.function.LongPredicate;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Lives of a lockspace find what is wrong with locks that stay with their node. */
@Tag("slow")
class PlantedLockBugsTest {
  private static final int SEEDS = 2000;

  /**
   * @param kind of the lives that find it
   * @param says what they say
   * @param last seed of the life that found it last
   */
  record Planted(PlantedBug bug, String kind, String says, long last) {
    @Override
    public String toString() {
      return bug.name();
    }
  }

  private static PlantedBug bug(String name, String file, String right, String wrong) {
    return new PlantedBug(name, "", List.of(), Optional.empty()).with(file, right, wrong);
  }

  static List<Planted> bugs() {
    return List.of(
        new Planted(
            bug(
                "a kept lock is taken after the end of the lease",
                "dlm/lock/KeptGrant",
                "|| !lock.hasLease()",
                ""),
            "faults",
            "I4",
            1543),
        new Planted(
            bug(
                "a lock is given back that was taken again",
                "dlm/lock/KeptLocks",
                "LockMode inUse = lock.isKept() ? LockMode.NL : LockMode.EX;",
                "LockMode inUse = LockMode.NL;"),
            "faults",
            "I8",
            5),
        new Planted(
            bug(
                "a value is not written as the lock is kept",
                "dlm/lock/KeptGrant",
                "return asked.value().isEmpty() && ",
                "return "),
            "faults",
            "I7",
            5),
        new Planted(
            bug(
                    "nobody hears who wants a kept lock, and it is kept for ever",
                    "dlm/lock/KeptLocks",
                    "if (lock.isKept()) {",
                    "if (false) {")
                .with("dlm/lock/KeptLocks", "if (lock.kept().isIdle()) {", "if (false) {"),
            "faults",
            "I9",
            45),
        new Planted(
            bug(
                "a kept lock is taken between prep and done",
                "dlm/lock/ViewFollower",
                "member.keptLocks().close();",
                ""),
            "faults",
            "between prep and done",
            65),
        new Planted(
            bug(
                "a kept lock has the numbers of other nodes' grants",
                "dlm/lock/KeptGrant",
                "|| number >= lastNumber",
                ""),
            "long",
            "has number",
            1532),
        new Planted(
            bug(
                "numbers go on though another node had the lock",
                "dlm/lock/KeptGrant",
                "byThisNode && now - 1 == version && number",
                "number"),
            "long",
            "has number",
            0));
  }

  /** In the life that found it last; if the product has changed since, maybe in another. */
  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(Planted planted) throws Exception {
    assumeTrue(planted.bug().isSought());
    BiFunction<String, Long, String> lives =
        new PlantedClasses(planted.bug()).lives(LockLife.class);
    LongPredicate finds =
        seed -> {
          String what = lives.apply(planted.kind(), seed);
          return what != null && what.contains(planted.says());
        };

    if (!finds.test(planted.last())) {
      OptionalLong other = LongStream.range(0, SEEDS).parallel().filter(finds).findFirst();
      System.out.println(planted + " is found by " + other);
      assertThat(other).isPresent();
    }
  }
}
