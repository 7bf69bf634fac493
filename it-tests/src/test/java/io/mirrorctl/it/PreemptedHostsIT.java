package io.mirrorctl.it;

import com.google.common.collect.Sets;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.tiers.Repetition;
import io.mirrorctl.tiers.Shard;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests an initiator that preempts other initiators on LUNs that two nodes serve together, while
 * one of the nodes suffers a fault. {@code -Dcrash.seed=N} sets the random seed.
 */
@Tag("slow")
class PreemptedHostsIT {
  private static final List<HeadFault> FAULTS =
      List.of(
          HeadFault.KILLED,
          HeadFault.STOPPED,
          HeadFault.WITHOUT_ZOOKEEPER,
          HeadFault.WITHOUT_INTERLINK,
          HeadFault.ALONE);

  private final SplittableRandom random = new SplittableRandom(Long.getLong("crash.seed", 1));

  @TempDir Path directory;

  @Test
  void noPreemptedWriteLandsAfterThePreemptCompletes() throws IOException, InterruptedException {
    run(List.of(HeadFault.STOPPED));
  }

  @Repetition(of = "noPreemptedWriteLandsAfterThePreemptCompletes")
  @Test
  void noPreemptedWriteLandsAfterAFaultOfEitherHead() throws IOException, InterruptedException {
    run(List.of(HeadFault.KILLED, HeadFault.STOPPED));
  }

  /** {@code -Dcrash.rounds=N} sets the number of rounds (default 100). */
  @Tag("nightly")
  @Test
  void noPreemptedWriteLandsInManyRounds() throws IOException, InterruptedException {
    var faults = new ArrayList<HeadFault>();
    for (int i = 0; i < Integer.getInteger("crash.rounds", 100); i++) {
      faults.add(FAULTS.get(random.nextInt(FAULTS.size())));
    }
    run(Shard.current().of(faults));
  }

  private void run(List<HeadFault> faults) throws IOException, InterruptedException {
    var luns = new ArrayList<ReservedLun>();
    List<IscsiTargetMultipathMode> modes =
        List.of(
            IscsiTargetMultipathMode.ACTIVE_ACTIVE,
            IscsiTargetMultipathMode.ACTIVE_STANDBY,
            IscsiTargetMultipathMode.PROXY);
    try (MultiHeadFixture heads = MultiHeadFixture.start(directory, modes)) {
      for (MultiHeadFixture.Lun lun : heads.luns()) {
        luns.add(ReservedLun.connect(heads, lun));
      }
      for (int round = 0; round < faults.size(); round++) {
        int victim = round % 2;
        System.out.printf(
            "PreemptedHostsIT: round %d, n%d %s%n", round + 1, victim + 1, faults.get(round));
        ReservedLun last = luns.get((round + 1) % luns.size());
        Set<ReservedLun> before = Sets.difference(Set.copyOf(luns), Set.of(last));
        round(heads, luns, before, faults.get(round), victim);
      }
      heads.stopAndVerify();
    } finally {
      luns.forEach(ReservedLun::close);
    }
  }

  /**
   * Makes one initiator of each LUN preempt the others.
   *
   * @param before the LUNs on which the preemption completes before the fault begins; on the other
   *     LUNs it starts together with the fault
   */
  private void round(
      MultiHeadFixture heads,
      List<ReservedLun> luns,
      Set<ReservedLun> before,
      HeadFault fault,
      int victim)
      throws IOException, InterruptedException {
    for (ReservedLun lun : luns) {
      lun.reserve();
    }
    luns.forEach(ReservedLun::start);
    luns.forEach(ReservedLun::awaitWrites);
    for (ReservedLun lun : before) {
      lun.preempt();
    }
    List<CompletableFuture<Void>> preemptions =
        luns.stream()
            .filter(lun -> !before.contains(lun))
            .map(lun -> CompletableFuture.runAsync(() -> preempt(lun)))
            .toList();
    Thread.sleep(random.nextInt(50));
    fault.inject(heads, victim);
    preemptions.forEach(CompletableFuture::join);
    fault.end(heads, victim);
    luns.forEach(ReservedLun::speedUp);
    heads.awaitAllUp();
    for (ReservedLun lun : luns) {
      lun.stopAndCheck();
    }
  }

  private static void preempt(ReservedLun lun) {
    try {
      lun.preempt();
    } catch (IOException e) {
      throw new CompletionException(e);
    }
  }
}
