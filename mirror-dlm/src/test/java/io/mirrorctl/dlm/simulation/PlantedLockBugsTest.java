package io.mirrorctl.dlm.simulation;

import io.mirrorctl.dlm.lock.LockLife;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.SeedSearch;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Checks that simulation runs of a lockspace detect planted bugs in the locks that a node retains.
 */
@Tag("slow")
class PlantedLockBugsTest {
  private static final int SEEDS = 2000;

  /**
   * A planted bug and how it is detected.
   *
   * @param kind the kind of simulation run that detects the bug
   * @param says the text that the failure contains
   */
  record Planted(PlantedBug bug, String kind, String says) {
    @Override
    public String toString() {
      return bug.name();
    }
  }

  static List<Planted> bugs() {
    return List.of(
        new Planted(
            PlantedBug.of(
                "a kept lock is taken after the end of the lease",
                "dlm/lock/CachedGrant",
                "|| !lock.hasLease()",
                ""),
            "faults",
            "I4"),
        new Planted(
            PlantedBug.of(
                "a lock is given back that was taken again",
                "dlm/lock/LockCache",
                "LockMode inUse = lock.isKept() ? LockMode.NL : LockMode.EX;",
                "LockMode inUse = LockMode.NL;"),
            "faults",
            "I8"),
        new Planted(
            PlantedBug.of(
                "a value is not written as the lock is kept",
                "dlm/lock/CachedGrant",
                "return asked.value().isEmpty() && ",
                "return "),
            "faults",
            "I7"),
        new Planted(
            PlantedBug.of(
                    "nobody hears who wants a kept lock, and it is kept for ever",
                    "dlm/lock/LockCache",
                    "if (lock.isKept()) {",
                    "if (false) {")
                .with("dlm/lock/LockCache", "if (lock.kept().isIdle()) {", "if (false) {"),
            "faults",
            "I9"),
        new Planted(
            PlantedBug.of(
                "a kept lock is taken between prep and done",
                "dlm/lock/ViewFollower",
                "member.keptLocks().close();",
                ""),
            "faults",
            "between prep and done"),
        new Planted(
            PlantedBug.of(
                "a kept lock has the numbers of other nodes' grants",
                "dlm/lock/CachedGrant",
                "|| number >= lastNumber",
                ""),
            "long",
            "has number"),
        new Planted(
            PlantedBug.of(
                "numbers go on though another node had the lock",
                "dlm/lock/CachedGrant",
                "byThisNode && now - 1 == version && number",
                "number"),
            "long",
            "has number"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(Planted planted) throws Exception {
    new SeedSearch(LockLife.class, planted.kind(), SEEDS)
        .assertFinds(planted.bug(), planted.says());
  }
}
