package io.mirrorctl.node.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import io.mirrorctl.volume.state.VolumeReport.StrayKind;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.Test;

/** Tests the rules that only the real node's lock, election and state files enforce. */
@SimulatesNodes
class NodeWiringSimulationTest {
  private static final String TEST = "node.simulation.NodeWiringSimulationTest#";

  private final SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 3);

  @Test
  void aSeedDeterminesTheRun() throws IOException {
    assertThat(traceOf(world))
        .isNotEmpty()
        .isEqualTo(traceOf(SimulatedVolumes.cluster(Seeds.first(), 3)));
  }

  private static List<Long> traceOf(SimulatedVolumes world) throws IOException {
    List<Long> commitTimes = new ArrayList<>();
    world.zooKeeper().onCommit(_ -> commitTimes.add(world.simulation().nanos()));
    var _ = world.create("v");
    world.node(1).process().kill();
    world.write("v");
    world.heal();
    world.awaitInSync("v");
    return commitTimes;
  }

  @Test
  void oneNodeAtATimeChangesTheRecords() {
    Set<Integer> updating = new TreeSet<>();
    world.setStepListener(step -> {
      if (step.what().equals("before update")) {
        updating.add(step.node().number());
        assertThat(updating).as("nodes that hold the lock").hasSize(1);
        step.node().sleep(Duration.ofMillis(200));
      } else if (step.what().equals("after update")) {
        updating.remove(step.node().number());
      }
    });
    var creates =
        world.nodes().stream()
            .map(node -> world.submit(node, world.creating("v" + node.number())))
            .toList();
    world.await("the commands have ended", () -> creates.stream().allMatch(Future::isDone));
    assertThat(world.files()).hasSize(6);
  }

  @Test
  void aNodeKeepsItsStateUntilTheLastFileOfAVolumeIsDeleted() throws IOException {
    UUID array = world.create("v", "h1:p", "h2:p");
    BooleanSupplier hasState =
        () -> world.node(1).core().arrays().lastKnownVolumes().contains(array);
    world.execute(node -> node.volumes().forget("v"));
    world.await("the files are listed", () -> world.strays(StrayKind.UNCLAIMED).size() == 2);
    world.execute(node -> node.volumes().releaseName("v"));
    world.run(Duration.ofSeconds(6));
    // The delay lets every node see the deleted record that stands for the file.
    world.setStepListener(step -> step.node().sleep(Duration.ofSeconds(1)));
    world.deleteFile(world.strays(StrayKind.UNCLAIMED).getFirst());
    world.await("one file remains", () -> world.files().size() == 1);
    world.run(Duration.ofSeconds(10));
    assertThat(hasState.getAsBoolean()).as("the state of the remaining file").isTrue();

    world.deleteFile(world.strays(StrayKind.UNCLAIMED).getFirst());
    world.await("the state is erased", () -> !hasState.getAsBoolean());
  }

  @PlantsBugs
  @Test
  void findsALockThatAlwaysGrants() throws Exception {
    PlantedBug.of(
            "volume-mutex: the lock of the records is granted to every node",
            "node/daemon/inventory/ClusterMutex",
            "return ownEntry().isPresent();",
            "return true;")
        .assertFoundBy(TEST + "oneNodeAtATimeChangesTheRecords", "nodes that hold the lock");
  }

  @PlantsBugs
  @Test
  void findsStateThatIsErasedTooEarly() throws Exception {
    PlantedBug.of(
            "volume-erased-state: a deleted record erases a node's state although files remain",
            "node/daemon/volumes/LocalStateEraser",
            "if (hasNoFiles(volume) &&",
            "if ((record != null || hasNoFiles(volume)) &&")
        .assertFoundBy(
            TEST + "aNodeKeepsItsStateUntilTheLastFileOfAVolumeIsDeleted",
            "the state of the remaining file");
  }
}
