package io.mirrorctl.it;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.tiers.Shard;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.SplittableRandom;

/**
 * A test driver in which initiators use LUNs that two nodes serve together, as multipath does,
 * while faults are injected into one node after the other. No acknowledged write may be lost.
 * {@code -Dcrash.seed=N} selects different random choices.
 */
final class HeadFaultRounds {
  /** One mode in which both heads use the array, and the one in which only the master does. */
  static final List<IscsiTargetMultipathMode> MAIN_MODES =
      List.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE, IscsiTargetMultipathMode.PROXY);

  static final List<IscsiTargetMultipathMode> ALL_MODES =
      List.of(IscsiTargetMultipathMode.values());

  private static final long SEED = Long.getLong("crash.seed", 1);

  /** The size in bytes of a disk that is read completely after each fault. */
  private static final long DISK_BYTES = 6 << 20;

  private final MultiHeadFixture heads;
  private final List<SharedLun> luns;
  private final SplittableRandom random = new SplittableRandom(SEED);

  /** A fault and the head that it affects. */
  private record Round(HeadFault fault, int victim) {}

  private HeadFaultRounds(MultiHeadFixture heads, List<SharedLun> luns) {
    this.heads = heads;
    this.luns = luns;
  }

  /**
   * Injects these faults into the heads in turn. When all {@link Seeds} are run, each head gets
   * each fault.
   */
  static void run(Path directory, List<IscsiTargetMultipathMode> modes, List<HeadFault> faults)
      throws IOException, InterruptedException {
    runRounds(directory, modes, choose((Seeds.isFullRun() ? 2 : 1) * faults.size(), faults));
  }

  /**
   * Injects each of these faults into each head, if there are enough rounds, and then further
   * faults. Only the rounds of the current {@link Shard} run.
   *
   * @param directory the directory for all files; its path must be short enough for a socket
   */
  static void run(Path directory, int rounds, List<HeadFault> faults)
      throws IOException, InterruptedException {
    runRounds(directory, ALL_MODES, Shard.current().of(choose(rounds, faults)));
  }

  private static void runRounds(
      Path directory, List<IscsiTargetMultipathMode> modes, List<Round> rounds)
      throws IOException, InterruptedException {
    var luns = new ArrayList<SharedLun>();
    try (MultiHeadFixture heads = MultiHeadFixture.start(directory, modes, DISK_BYTES)) {
      for (MultiHeadFixture.Lun lun : heads.luns()) {
        luns.add(SharedLun.connect(heads, lun));
      }
      new HeadFaultRounds(heads, luns).run(rounds);
      heads.stopAndVerify();
    } finally {
      luns.forEach(SharedLun::close);
    }
  }

  private static List<Round> choose(int count, List<HeadFault> faults) {
    var random = new SplittableRandom(SEED);
    var rounds = new ArrayList<Round>();
    for (int turn = 0; turn < 2 && rounds.size() < count; turn++) {
      for (int i = 0; i < faults.size(); i++) {
        rounds.add(new Round(faults.get(i), (i + turn) % 2));
      }
    }
    while (rounds.size() < count) {
      rounds.add(new Round(faults.get(random.nextInt(faults.size())), random.nextInt(2)));
    }
    Collections.shuffle(rounds, random);
    return rounds.subList(0, count);
  }

  private void run(List<Round> rounds) throws IOException, InterruptedException {
    for (int i = 0; i < rounds.size(); i++) {
      Round round = rounds.get(i);
      boolean disksFail = random.nextInt(3) == 0 && round.fault != HeadFault.WITHOUT_DISKS;
      long failoverMillis = run(round, disksFail);
      System.out.printf(
          "HeadRounds: round %d, n%d %s%s: the other one serves alone after %d ms%n",
          i + 1, round.victim + 1, round.fault, disksFail ? ", disks fail" : "", failoverMillis);
    }
  }

  private long run(Round round, boolean disksFail) throws IOException, InterruptedException {
    luns.forEach(lun -> lun.start(random.split()));
    luns.forEach(SharedLun::awaitWrites);
    if (disksFail) {
      heads.failDisks();
    }
    luns.forEach(SharedLun::speedUp);
    long begun = System.nanoTime();
    round.fault.begin(heads, round.victim);
    round.fault.awaitFailover(heads, round.victim);
    long failoverMillis = Duration.ofNanos(System.nanoTime() - begun).toMillis();
    luns.forEach(SharedLun::awaitWrites);
    heads.clearDiskFaults();
    luns.forEach(SharedLun::speedUp);
    round.fault.end(heads, round.victim);
    luns.forEach(SharedLun::speedUp);
    heads.awaitDisks();
    heads.awaitAllUp();
    for (SharedLun lun : luns) {
      lun.stopAndCheck();
    }
    return failoverMillis;
  }
}
