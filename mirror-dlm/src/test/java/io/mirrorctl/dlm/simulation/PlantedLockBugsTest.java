package io.mirrorctl.dlm.simulation;

import io.mirrorctl.dlm.lock.LockSimulationRun;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import io.mirrorctl.planted.SeedSearch;
import java.util.List;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Checks that simulation runs of a lockspace detect planted bugs in the locks that a node retains.
 */
@PlantsBugs
class PlantedLockBugsTest {
  private static final int SEEDS = 2000;

  /**
   * A planted bug and how it is detected.
   *
   * @param kind the kind of simulation run that detects the bug
   * @param symptom the text that the failure contains
   */
  record Planted(PlantedBug bug, String kind, String symptom) {
    @Override
    public String toString() {
      return bug.name();
    }
  }

  static List<Planted> bugs() {
    return List.of(
        new Planted(
            PlantedBug.of(
                "a cached lock is acquired after the lease has expired",
                "dlm/lock/CachedExclusiveLockGrant",
                "|| !lock.hasLease()",
                ""),
            "faults",
            "I4"),
        new Planted(
            PlantedBug.of(
                "a cached lock is released although it has been reacquired",
                "dlm/lock/LockCache",
                "LockMode inUse = lock.isCached() ? LockMode.NL : LockMode.EX;",
                "LockMode inUse = LockMode.NL;"),
            "faults",
            "I8"),
        new Planted(
            PlantedBug.of(
                "a value block update is skipped when the lock is cached",
                "dlm/lock/CachedExclusiveLockGrant",
                "return conversion.value().isEmpty() && ",
                "return "),
            "faults",
            "I7"),
        new Planted(
            PlantedBug.of(
                    "a cached lock is never released when another node requests it",
                    "dlm/lock/LockCache",
                    "if (lock.isCached()) {",
                    "if (false) {")
                .with("dlm/lock/LockCache", "if (lock.cachedGrant().isIdle()) {", "if (false) {"),
            "faults",
            "I9"),
        new Planted(
            PlantedBug.of(
                "a cached lock is acquired between the prep and done phases of a regroup",
                "dlm/lock/LockspaceViewTracker",
                "lockspace.lockCache().suspendLocalGrants();",
                ""),
            "faults",
            "between prep and done"),
        new Planted(
            PlantedBug.of(
                "a cached lock reuses the sequence numbers of other nodes' grants",
                "dlm/lock/CachedExclusiveLockGrant",
                "|| grantNumber >= maxGrantNumber",
                ""),
            "long",
            "has number"),
        new Planted(
            PlantedBug.of(
                "cached sequence numbers continue although another node has held the lock",
                "dlm/lock/CachedExclusiveLockGrant",
                "byThisNode && recordVersion - 1 == version && grantNumber",
                "grantNumber"),
            "long",
            "has number"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(Planted planted) throws Exception {
    new SeedSearch(LockSimulationRun.class, planted.kind(), SEEDS)
        .assertFinds(planted.bug(), planted.symptom());
  }
}
