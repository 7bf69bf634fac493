package io.mirrorctl.node.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeperBackup;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import io.mirrorctl.volume.state.VolumeReport.StrayFile;
import io.mirrorctl.volume.state.VolumeReport.StrayKind;
import io.mirrorctl.volume.state.VolumeReport.WaitKind;
import java.io.IOException;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.UUID;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests volumes that some nodes do not run, that are forgotten, or whose name was reused. */
@SimulatesNodes
class VolumeMaintenanceSimulationTest {
  private static final String TEST = "node.simulation.VolumeMaintenanceSimulationTest#";

  private final SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 3);

  private void stop(String name, SimulatedNodeProcess node) throws IOException {
    boolean _ =
        world.call(
            node,
            _ -> {
              node.stopByOperator(name);
              return true;
            });
  }

  @Test
  void aVolumeThatTheCoordinatorDoesNotRunIsRepairedAndCleanedUp() throws IOException {
    UUID array = world.create("v", "h1:p", "h2:p");
    SimulatedNodeProcess coordinator =
        world.nodes().stream().filter(SimulatedNodeProcess::isCoordinator).findAny().orElseThrow();
    stop("v", coordinator);
    world.pool("h1:p").setReachable(false);
    world.write("v");

    world.await("the new copy exists", () -> world.poolsOf(array).contains("h3:p"));
    world.await("the new copy is in sync", () -> !world.status("v").orElseThrow().degraded());
    world.heal();
    world.awaitTidy();

    assertThat(coordinator.isCoordinator()).isTrue();
    assertThat(coordinator.running("v")).isEmpty();
    assertThat(world.poolsOf(array)).containsExactly("h2:p", "h3:p");
    world.verify("v");
  }

  @Tag("slow")
  @Test
  void nodesThatRunDifferentVolumesRebuildTwoAtATime() throws IOException {
    world.setSyncSpeed(new SyncSpeed(16 << 10, 16 << 10));
    List<String> names = List.of("a", "b", "c");
    for (String name : names) {
      var _ = world.create(name, "h1:p", "h2:p");
      for (SimulatedNodeProcess node : world.nodes()) {
        if (world.nodes().indexOf(node) != names.indexOf(name)) {
          stop(name, node);
        }
      }
    }
    world.setReplaceAfter(Optional.empty());
    world.pool("h1:p").setReachable(false);
    for (String name : names) {
      world.write(name);
    }
    world.setReplaceAfter(Optional.of(Duration.ZERO));
    world.nodes().forEach(node -> node.volumes().onRecordsChanged());

    Set<Long> counts = new TreeSet<>();
    world.await(
        "all volumes have two copies",
        () -> {
          counts.add(names.stream().filter(this::isRebuilding).count());
          return names.stream().noneMatch(name -> world.status(name).orElseThrow().degraded());
        });
    assertThat(Collections.max(counts)).as("concurrent rebuilds").isEqualTo(2);
  }

  private boolean isRebuilding(String name) {
    return world.status(name).stream()
        .flatMap(status -> status.members().stream())
        .anyMatch(member -> member.state() instanceof MemberState.Recovering);
  }

  @Test
  void aMovedFileIsNeverReportedAsKept() throws IOException {
    UUID array = world.create("v", "h1:p", "h2:p");
    // The pause shows the state between the change of the record and that of the members.
    world.setStepListener(step -> {
      if (step.what().equals("after update")) {
        step.node().sleep(Duration.ofSeconds(1));
      }
    });
    world.execute(node -> node.volumes().setDrained("h1:p", true));

    world.await(
        "the pool is empty",
        () -> {
          assertThat(world.strays(StrayKind.KEPT)).isEmpty();
          return !world.poolsOf(array).contains("h1:p");
        });
  }

  @Test
  void theRecordOfAForgottenVolumeExpiresButTheProofOfItsFilesRemains() throws IOException {
    UUID array = world.create("v", "h1:p", "h2:p");
    world.execute(node -> node.volumes().forget("v"));
    world.await("the volume has stopped", () -> world.status("v").isEmpty());
    world.pools().forEach(pool -> pool.setReachable(false));

    world.await("the record is removed", () -> !world.hasRecords());
    assertThat(world.isPurged(array)).as("purged while files remain").isFalse();
    world.heal();
    world.await("the files are listed", () -> world.strays(StrayKind.UNCLAIMED).size() == 2);
    world.run(Duration.ofSeconds(6));
    for (StrayFile file : world.strays(StrayKind.UNCLAIMED)) {
      world.deleteFile(file);
    }
    world.await("nothing remains", () -> world.files().isEmpty() && !world.hasRecords());
    assertThat(world.isPurged(array)).isTrue();
  }

  @Test
  void aRestoredRecordWaitsForTheUnavailablePoolsOfTheNewerVolume() throws IOException {
    world.addPool("h4", "p");
    var _ = world.create("v", "h1:p", "h2:p");
    var _ = world.create("other", "h1:p", "h2:p");
    SimulatedZooKeeperBackup backup = world.backUp();
    setReachable(false, "h1:p", "h2:p");
    world.delete("v");
    var _ = world.create("v", "h3:p", "h4:p");
    world.restore(backup);
    setReachable(true, "h1:p", "h2:p");
    setReachable(false, "h3:p", "h4:p");
    world.startNodes();
    world.run(Duration.ofSeconds(25));

    assertThat(world.status("v")).isEmpty();
    world.verify("other");
    world.heal();
    world.run(Duration.ofSeconds(10));
    assertThat(world.status("v")).isEmpty();
    assertThat(world.waits("v")).containsOnly(WaitKind.UNCLAIMED_NAMESAKE);
  }

  @Test
  void aNameIsNotReusedWhileUnavailablePoolsHoldItsForgottenVolume() throws IOException {
    world.addPool("h4", "p");
    var _ = world.create("v", "h1:p", "h2:p");
    world.execute(node -> node.volumes().forget("v"));
    setReachable(false, "h1:p", "h2:p");

    assertThatThrownBy(() -> world.call(world.anyNode(), world.creating("v")))
        .isInstanceOf(ArrayException.class);
    assertThat(world.files()).hasSize(2);
  }

  private void setReachable(boolean reachable, String... pools) {
    for (String pool : pools) {
      world.pool(pool).setReachable(reachable);
    }
  }

  @PlantsBugs
  @Test
  void findsAVolumeWithoutAMaintainer() throws Exception {
    PlantedBug.of(
            "volume-maintainer: only the coordinator replaces lost copies",
            "volume/state/VolumeContext",
            "host.mayAct()",
            "host.isCoordinator()")
        .assertFoundBy(
            TEST + "aVolumeThatTheCoordinatorDoesNotRunIsRepairedAndCleanedUp",
            "the new copy exists");
  }

  @PlantsBugs
  @Test
  void findsAThirdRebuild() throws Exception {
    PlantedBug.of(
            "volume-rebuild-turn: a node does not check the limit of rebuilds under the lock",
            "volume/replacement/MemberReplacer",
            "!hasTurn(record, step.get(), current)",
            "false")
        .assertFoundBy(
            TEST + "nodesThatRunDifferentVolumesRebuildTwoAtATime", "concurrent rebuilds");
  }

  @PlantsBugs
  @Test
  void findsAHiddenNamesake() throws Exception {
    PlantedBug.of(
            "volume-hidden-namesake: an unavailable pool counts as free of namesakes",
            "volume/lifecycle/NamesakeRule",
            "pool.status().isEmpty()",
            "false")
        // Like an earlier release, the nodes then remember no deletion.
        .with("node/daemon/volumes/VolumeStarter", "deleted.checkStart(name, uuid);", "")
        .assertFoundBy(
            TEST + "aRestoredRecordWaitsForTheUnavailablePoolsOfTheNewerVolume",
            "was served instead of the new one");
  }
}
