package io.mirrorctl.node.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.volume.state.VolumeReport;
import io.mirrorctl.volume.state.VolumeReport.WaitKind;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests how a volume in the only two pools regains a copy after disk errors and a disk swap. */
@SimulatesNodes
@Tag("slow")
class PoolRepairSimulationTest {
  private SimulatedVolumes world;
  private SimulatedPool pool;

  private void create(boolean clustered) throws IOException {
    world =
        clustered
            ? SimulatedVolumes.cluster(Seeds.first(), 2)
            : SimulatedVolumes.singleHost(Seeds.first(), 2);
    pool = world.pools().getFirst();
    var _ = world.create("v");
  }

  private void failOneWrite() throws IOException {
    pool.disk().files().values().forEach(SimulatedPoolFile::breakDown);
    world.write("v");
    world.run(Duration.ofSeconds(2));
    assertThat(world.status("v").orElseThrow().degraded()).isTrue();
    pool.disk().files().values().forEach(SimulatedPoolFile::recover);
  }

  private void verifyFirstPoolAlone() throws IOException {
    world.pools().get(1).setReachable(false);
    world.verify("v");
  }

  @Test
  void aCopyReturnsAfterBriefErrors() throws IOException {
    create(true);
    List<String> files = world.files();
    failOneWrite();
    world.awaitInSync("v");
    assertThat(world.files()).isEqualTo(files);
    verifyFirstPoolAlone();
  }

  @Test
  void aCopyThatKeepsFailingStaysOut() throws IOException {
    create(false);
    for (int retry = 0; retry < 5; retry++) {
      failOneWrite();
      world.awaitInSync("v");
      world.run(Duration.ofMinutes(2)); // The rule against flapping must not apply.
    }
    failOneWrite();
    assertThat(report().awaitingRetry()).hasSize(1);
    world.run(Duration.ofMinutes(2));
    assertThat(world.waits("v"))
        .as("after the last retry")
        .containsExactly(WaitKind.NO_ELIGIBLE_POOL);
    assertThat(report().awaitingRetry()).isEmpty();
    world.verify("v");
  }

  @Test
  void aNewDiskGetsTheCopiesAndTheOldOneIsNotErased() throws IOException {
    create(true);
    world.setReplaceAfter(Optional.empty());
    pool.setReachable(false);
    world.write("v");
    world.replacePool(pool);
    world.awaitInSync("v");
    world.run(Duration.ofSeconds(5));
    assertThat(report().record().trash()).as("the entries for the old disk").isEmpty();
    assertThat(world.status("v").orElseThrow().members()).hasSize(2);

    world.addPool("h3", "old", pool.disk());
    world.run(Duration.ofSeconds(20));
    assertThat(pool.disk().files()).as("the old disk").hasSize(1);
    verifyFirstPoolAlone();
  }

  @Test
  void aNewDiskReplacesACopyThatWasLeftOut() throws IOException {
    create(false);
    world.stopNodes();
    pool.setReachable(false);
    world.startNodes();
    world.execute(node -> node.startByOperator("v", false));
    assertThat(world.report().pools().getFirst().lasting()).isFalse();
    world.await("the error is no longer brief", () -> world.report().pools().getFirst().lasting());
    world.write("v");
    world.replacePool(pool);
    world.awaitInSync("v");
    world.awaitTidy();
    verifyFirstPoolAlone();
  }

  @Test
  void aStaleCopyDoesNotStartAfterTheCurrentOneWasSwapped() throws IOException {
    create(false);
    SimulatedPool stale = world.pools().get(1);
    stale.setReachable(false);
    world.write("v");
    pool.setReachable(false);
    stale.setReachable(true);
    world.replacePool(pool);
    assertThat(world.runUntil(Duration.ofSeconds(70), () -> world.status("v").isPresent()))
        .isFalse();

    world.execute(node -> node.startByOperator("v", true));
    world.awaitInSync("v");
  }

  private VolumeReport.Volume report() {
    return world.report().volumes().getFirst();
  }

  @Test
  void aPoolThatIsMerelyUnknownIsNotGivenUp() throws IOException {
    create(true);
    world.setReplaceAfter(Optional.empty());
    world.removePool(pool);
    world.addPool("h3", "p");
    world.write("v");
    world.run(Duration.ofSeconds(10));
    assertThat(world.waits("v")).containsExactly(WaitKind.OPERATOR_NEEDED);
  }

  @Test
  void anOldDiskThatIsAdoptedDuringTheRebuildIsNotErased() throws IOException {
    world = SimulatedVolumes.cluster(Seeds.first(), 2);
    world.setSyncSpeed(new SyncSpeed(4 << 10, 4 << 10));
    pool = world.pools().getFirst();
    var _ = world.create("v");
    pool.setReachable(false);
    world.write("v");
    world.replacePool(pool);
    world.await("the rebuild runs", () -> world.waits("v").contains(WaitKind.REBUILDING));
    world.addPool("h3", "old", pool.disk());
    assertThat(world.status("v").orElseThrow().degraded()).isTrue();
    world.awaitInSync("v");
    world.run(Duration.ofSeconds(20));
    assertThat(pool.disk().files()).hasSize(1);
    world.verify("v");
  }

  @Test
  void aRetryIsCancelledAfterARestart() throws IOException {
    create(false);
    world.setReplaceAfter(Optional.of(Duration.ofDays(1)));
    failOneWrite();
    world.await("the retry begins", () -> world.waits("v").contains(WaitKind.REPLACEMENT_DUE));
    pool.setReachable(false);
    world.stopNodes();
    world.startNodes();
    world.await(
        "the copy is defective", () -> world.waits("v").contains(WaitKind.NO_ELIGIBLE_POOL));
  }

  @Test
  void aLastCopyWithReadErrorsIsReported() throws IOException {
    create(false);
    pool.setReachable(false);
    world.write("v");
    assertThat(report().flawed()).isFalse();
    world.pools().get(1).disk().files().values().forEach(SimulatedPoolFile::breakDown);
    assertThatThrownBy(() -> world.verify("v")).isInstanceOf(IOException.class);
    assertThat(report().flawed()).isTrue();
  }
}
