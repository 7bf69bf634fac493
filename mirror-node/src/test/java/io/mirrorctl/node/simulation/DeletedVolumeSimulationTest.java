package io.mirrorctl.node.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeperBackup;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;

/** Restores ZooKeeper to a time before the deletion of a volume whose files still exist. */
@SimulatesNodes
class DeletedVolumeSimulationTest {
  private static final String TEST = "node.simulation.DeletedVolumeSimulationTest#";
  private static final String RULE = "node/daemon/volumes/DeletedVolumeRule";
  private static final Duration SETTLING_TIME = Duration.ofSeconds(15);

  private final SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 3);

  @Test
  void aNodeThatMissedTheDeletionLearnsItFromAnother() throws IOException {
    world.addPool("h4", "p");
    var _ = world.create("v", "h1:p", "h2:p");
    SimulatedZooKeeperBackup backup = world.backUp();
    world.node(1).process().kill();
    world.run(SETTLING_TIME);
    setReachable(false, "h1:p", "h2:p");
    world.delete("v");
    UUID fresh = world.create("v", "h3:p", "h4:p");

    world.restore(backup);
    setReachable(true, "h1:p", "h2:p");
    setReachable(false, "h3:p", "h4:p");
    world.restart(2);
    world.await("node 2 has joined", world.node(2)::isLive);
    world.restart(1);
    world.await("node 1 has joined", world.node(1)::isLive);
    world.run(SETTLING_TIME);
    assertThat(world.status("v")).isEmpty();

    world.heal();
    world.delete("v");
    world.adopt("v", Optional.of(fresh));
    world.verify("v");
  }

  @Test
  void aRecordThatIsOlderThanTheDeletedFilesDoesNotAdoptThem() throws IOException {
    world.addPool("h4", "p");
    var _ = world.create("v", "h1:p", "h2:p");
    SimulatedZooKeeperBackup backup = world.backUp();
    move("h1:p", "h3:p");
    move("h2:p", "h4:p");
    setReachable(false, "h3:p", "h4:p");
    world.delete("v");
    world.run(Duration.ofSeconds(1));
    List<String> files = world.files();

    world.restore(backup);
    world.heal();
    world.run(SETTLING_TIME);

    assertThat(world.status("v")).as("the deleted volume").isEmpty();
    assertThat(world.files()).hasSize(2).isEqualTo(files);
  }

  private void move(String from, String to) throws IOException {
    world.execute(node -> node.volumes().replaceMember("v", from, Optional.of(to), false));
    world.awaitTidy();
  }

  private void setReachable(boolean reachable, String... pools) {
    for (String pool : pools) {
      world.pool(pool).setReachable(reachable);
    }
  }

  @PlantsBugs
  @Test
  void findsADeletionThatIsNotShared() throws Exception {
    PlantedBug.of(
            "volume-deletion-unshared: a node keeps its knowledge of a deletion to itself",
            RULE,
            "store.setShared(node, file, true);",
            "")
        .assertFoundBy(
            TEST + "aNodeThatMissedTheDeletionLearnsItFromAnother",
            "was served instead of the new one");
  }

  @PlantsBugs
  @Test
  void findsTheAdoptionOfDeletedFiles() throws Exception {
    PlantedBug.of(
            "volume-deletion-adopted: a restored record adopts the deleted files of its volume",
            RULE,
            "noneMatch(this::isAvailable)",
            "count() < 0")
        .assertFoundBy(
            TEST + "aRecordThatIsOlderThanTheDeletedFilesDoesNotAdoptThem", "the deleted volume");
  }
}
