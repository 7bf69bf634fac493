package io.mirrorctl.node.simulation;

import static io.mirrorctl.node.simulation.SimulatedVolumes.SIZE;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeperBackup;
import io.mirrorctl.volume.state.VolumeReport.StrayFile;
import io.mirrorctl.volume.state.VolumeReport.StrayKind;
import io.mirrorctl.volume.state.VolumeReport.WaitKind;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Erases and restores ZooKeeper, and unmounts, swaps and copies pools. */
@SimulatesNodes
class VolumeRecoverySimulationTest {
  private static final Duration SETTLING_TIME = Duration.ofSeconds(25);

  private final SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 3);

  private void restore(SimulatedZooKeeperBackup backup) {
    world.restore(backup);
    world.startNodes();
    world.run(SETTLING_TIME);
  }

  private void erase() {
    world.eraseZooKeeper();
    world.heal();
    world.run(SETTLING_TIME);
  }

  /**
   * The files are still claimed under the cluster's former UUID, so their first start is forced.
   */
  private void adoptAfterErasure() throws IOException {
    world.adopt("v", Optional.empty());
    world.execute(node -> node.startByOperator("v", true));
    world.awaitInSync("v");
  }

  @Test
  void anErasedZooKeeperLeavesFilesThatCanBeAdopted() throws IOException {
    UUID array = world.create("v");
    List<String> files = world.files();
    erase();

    assertThat(world.files()).isEqualTo(files);
    assertThat(world.strays(StrayKind.UNCLAIMED)).hasSize(2);
    assertThatThrownBy(() -> world.create("v"), "a create beside unclaimed files")
        .isInstanceOf(ArrayException.class);
    adoptAfterErasure();
    world.verify("v");
    assertThat(world.record("v").orElseThrow().uuid()).isEqualTo(array);
    assertThat(world.record("v").orElseThrow().sizeBytes()).isEqualTo(SIZE);
    assertThat(world.files()).hasSize(2).doesNotContainAnyElementsOf(files);
  }

  @Test
  void forgottenFilesStayUntilAnOperatorDeletesThem() throws IOException {
    var _ = world.create("v");
    world.execute(node -> node.volumes().forget("v"));
    world.run(SETTLING_TIME);
    assertThat(world.status("v")).isEmpty();
    assertThat(world.strays(StrayKind.UNCLAIMED)).hasSize(2);

    for (StrayFile file : world.strays(StrayKind.UNCLAIMED)) {
      world.deleteFile(file);
    }
    world.await("the files are removed", () -> world.files().isEmpty());
    var _ = world.create("v");
    world.awaitTidy();
  }

  @Tag("slow")
  @Test
  void noIntermediateStateOfZooKeeperLosesData() throws IOException {
    List<SimulatedZooKeeperBackup> backups = new ArrayList<>();
    world.setRecordListener(() -> backups.add(world.backUp()));
    UUID array = world.create("v", "h1:p", "h2:p");
    world.execute(node -> node.volumes().grow("v", 2 * SIZE, false));
    world.pool("h1:p").setReachable(false);
    world.write("v");
    world.await("the copy is replaced", () -> world.poolsOf(array).contains("h3:p"));
    world.awaitInSync("v");
    world.heal();
    world.awaitTidy();
    world.setRecordListener(() -> {});
    world.write("v");

    assertThat(backups).hasSizeGreaterThanOrEqualTo(8);
    for (SimulatedZooKeeperBackup backup : backups) {
      restore(backup);
      if (world.record("v").isEmpty()) {
        world.adopt("v", Optional.empty());
      }
      world.awaitInSync("v");
      world.verify("v");
      world.write("v");
    }
  }

  @Test
  void aUsedVolumeThatIsRestoredAsCreatingKeepsItsFiles() throws IOException {
    List<SimulatedZooKeeperBackup> backups = new ArrayList<>();
    world.setRecordListener(() -> backups.add(world.backUp()));
    UUID array = world.create("v", "h1:p", "h2:p");
    world.setRecordListener(() -> {});

    restore(backups.getFirst());
    assertThat(world.poolsOf(array)).hasSize(2);
    world.awaitInSync("v");
    world.verify("v");

    // The pool that is unavailable holds the only file that the record still lists.
    world.execute(node -> node.volumes().replaceMember("v", "h1:p", Optional.of("h3:p"), false));
    world.awaitTidy();
    world.restore(backups.getFirst());
    world.pool("h2:p").setReachable(false);
    world.startNodes();
    world.run(SETTLING_TIME);
    assertThat(world.waits("v")).contains(WaitKind.CREATE_INTERRUPTED);
    world.heal();
    world.awaitInSync("v");
    world.verify("v");
  }

  @Test
  void aRestoredTrashListDoesNotMatchAdoptedFiles() throws IOException {
    UUID array = world.create("v");
    world.pools().forEach(pool -> pool.setReachable(false));
    world.delete("v");
    SimulatedZooKeeperBackup withTrash = world.backUp();
    erase();
    adoptAfterErasure();
    world.write("v");

    restore(withTrash);

    assertThat(world.poolsOf(array)).hasSize(2);
    assertThat(world.isPurged(array)).isFalse();
    adoptAfterErasure();
    world.verify("v");
  }

  @Test
  void aRestoredRecordDoesNotStartTheOldVolumeOfAReusedName() throws IOException {
    world.addPool("h4", "p");
    UUID old = world.create("v", "h1:p", "h2:p");
    SimulatedZooKeeperBackup backup = world.backUp();
    world.pool("h1:p").setReachable(false);
    world.pool("h2:p").setReachable(false);
    world.delete("v");
    UUID fresh = world.create("v");
    world.restore(backup);
    world.heal();
    world.run(SETTLING_TIME);

    assertThat(world.status("v")).isEmpty();
    assertThat(world.waits("v")).containsOnly(WaitKind.UNCLAIMED_NAMESAKE);

    world.execute(node -> node.volumes().forget("v"));
    assertThatThrownBy(() -> world.adopt("v", Optional.empty())).isInstanceOf(ArrayException.class);
    world.adopt("v", Optional.of(fresh));
    for (StrayFile file : world.strays(StrayKind.UNCLAIMED)) {
      if (file.file().fileName().array().equals(old)) {
        world.deleteFile(file);
      }
    }
    world.awaitInSync("v");
    world.verify("v");
  }

  @Test
  void deletingTheOldVolumeOfAReusedNameKeepsTheNewOne() throws IOException {
    var _ = world.create("v", "h1:p", "h2:p");
    SimulatedZooKeeperBackup backup = world.backUp();
    world.delete("v");
    world.awaitTidy();
    UUID fresh = world.create("v", "h1:p", "h2:p");
    restore(backup);

    world.delete("v");
    world.await("the record is removed", () -> !world.hasRecords());

    assertThat(world.poolsOf(fresh)).hasSize(2);
    world.adopt("v", Optional.empty());
    world.verify("v");
  }

  @Test
  void aSwappedPoolKeepsItsTrashUntilItsDiskReturns() throws IOException {
    UUID array = world.create("v", "h1:p", "h2:p");
    SimulatedPool pool = world.pool("h1:p");
    SimulatedPool.Disk original = pool.disk();
    pool.mount(world.blankDisk());
    world.delete("v");
    world.run(Duration.ofSeconds(90));

    assertThat(world.strays(StrayKind.PENDING_REMOVAL))
        .extracting(StrayFile::pool)
        .containsExactly("h1:p");
    assertThat(world.isPurged(array)).isFalse();
    pool.mount(original);
    world.await("nothing remains", () -> world.files().isEmpty() && !world.hasRecords());
  }

  @Test
  void aReformattedPoolTakesANewCopy() throws IOException {
    world.removePool(world.pool("h3:p"));
    UUID array = world.create("v");
    SimulatedPool old = world.pool("h1:p");
    old.mount(world.blankDisk());
    world.removePool(old);
    world.addPool("h1", "p", old.disk());
    world.write("v");

    world.awaitTidy();
    world.awaitInSync("v");
    assertThat(world.poolsOf(array)).containsExactlyInAnyOrder("h1:p", "h2:p");
    world.verify("v");
  }

  @Test
  void nothingIsCreatedOrRemovedInAPoolOrItsCopy() throws IOException {
    UUID array = world.create("v", "h1:p", "h2:p");
    world.addPool("h4", "p", world.pool("h1:p").disk().copy());
    world.delete("v");
    world.run(SETTLING_TIME);

    assertThat(world.poolsOf(array))
        .as("the files in a copied pool")
        .containsExactly("h1:p", "h4:p");
    assertThat(world.call(world.anyNode(), world.creating("w")).pools())
        .containsExactly("h2:p", "h3:p");
    world.removePool(world.pool("h4:p"));
    world.awaitTidy();
  }

  @Tag("slow")
  @Test
  void anOldCopyOfAPoolIsNeverServed() throws IOException {
    var _ = world.create("v", "h1:p", "h2:p");
    world.setReplaceAfter(Optional.empty());
    SimulatedPool.Disk outdated = world.pool("h1:p").disk().copy();
    world.pool("h1:p").setReachable(false);
    world.write("v");
    world.stopNodes();
    world.pool("h1:p").mount(outdated);
    world.pool("h1:p").setReachable(true);
    world.pool("h2:p").setReachable(false);
    world.startNodes();
    world.run(SETTLING_TIME);

    assertThat(world.status("v")).isEmpty();
    world.heal();
    world.verify("v");
  }

  @Tag("slow")
  @Test
  void twoOfThreeHostsStartEveryVolume() throws IOException {
    var _ = world.create("a", "h1:p", "h2:p");
    var _ = world.create("b", "h2:p", "h3:p");
    var _ = world.call(world.anyNode(), world.creating("unused", "h1:p", "h3:p"));
    world.awaitInSync("unused");
    world.run(Duration.ofSeconds(1));
    world.stopNodes();
    world.pool("h3:p").setReachable(false);
    world.restart(1);
    world.restart(2);

    for (String name : List.of("a", "b", "unused")) {
      world.verify(name);
    }
    for (String name : List.of("a", "b", "unused")) {
      world.awaitInSync(name);
    }
  }

  @Test
  void aSingleHostWaitsForThePoolWithTheNewerData() throws IOException {
    SimulatedVolumes host = SimulatedVolumes.singleHost(Seeds.first(), 2);
    var _ = host.create("v");
    host.stopNodes();
    host.pool("h1:p2").setReachable(false);
    host.startNodes();
    host.write("v");
    host.stopNodes();
    host.pool("h1:p1").setReachable(false);
    host.pool("h1:p2").setReachable(true);
    host.startNodes();
    host.run(SETTLING_TIME);

    assertThat(host.status("v")).isEmpty();
    host.heal();
    host.verify("v");
    host.awaitInSync("v");
  }
}
