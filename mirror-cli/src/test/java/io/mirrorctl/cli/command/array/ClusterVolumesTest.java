package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.MIB;
import static io.mirrorctl.cli.command.array.VolumeHosts.advisedCommands;
import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ProblemCode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests the commands for volumes with real nodes, pool servers and ZooKeeper. */
@Tag("slow")
class ClusterVolumesTest {
  @TempDir Path directory;
  private VolumeHosts hosts;
  private Host h1;
  private Host h2;

  @BeforeEach
  void start() throws Exception {
    hosts = VolumeHosts.cluster(directory);
    h1 = hosts.add("h1", "p").replacingAfter(Duration.ofHours(1)).start();
    h2 = hosts.add("h2", "p").replacingAfter(Duration.ofHours(1)).start();
  }

  @AfterEach
  void stop() throws IOException {
    hosts.close();
  }

  @Test
  void aVolumeIsCreatedGrownAndDeletedOnAllNodes() throws Exception {
    h1.run(1, "create", "db", "--size=4M", "--members=3");
    h1.run(0, "create", "db", "--size=4M");
    h2.awaitCopiesIn("db", "h1:p", "h2:p");
    h2.assertContents("db", 0);
    h1.write("db", 7);

    h2.run(0, "grow", "db", "--size=12M");
    assertThat(h1.detail("db").sizeBytes()).isEqualTo(12 * MIB);
    h1.assertContents("db", 7);
    assertThat(h1.node().execute(new NodeRequest.Discover()).sharedArrays()).containsExactly("db");

    h2.run(0, "delete", "db", "--force");
    assertThat(h1.files("p")).isEmpty();
    assertThat(h2.files("p")).isEmpty();
    h1.run(0, "create", "db", "--size=4M", "--sector-size=4096", "--coherent");
    h2.awaitCopiesIn("db", "h1:p", "h2:p");
    h2.assertContents("db", 0);
  }

  @Test
  void aReturningPoolIsReAddedAndADrainedOneIsEmptied() throws Exception {
    h1.run(0, "create", "db", "--size=4M");
    h2.awaitCopiesIn("db", "h1:p", "h2:p");
    h2.stop();
    h1.write("db", 7);
    assertThat(h1.node().execute(new NodeRequest.OkToStop()).reasons())
        .anyMatch(reason -> reason.array().equals(Optional.of("db")));
    h1.run(1, "grow", "db", "--size=8M");
    h2.start();
    h1.awaitCopiesIn("db", "h1:p", "h2:p");
    eventually(() -> h2.run(0, "check", "db"));

    Host h3 = hosts.start("h3", "p");
    h1.run(0, "replace", "--pool", "h1:p", "--dry-run");
    assertThat(h3.files("p")).isEmpty();
    assertThat(h3.run(0, "replace", "--pool", "h1:p", "--wait", "--json").json().get("volumes"))
        .isEmpty();
    h1.awaitCopiesIn("db", "h2:p", "h3:p");
    eventually(() -> assertThat(h1.files("p")).isEmpty());
    h1.assertContents("db", 7);
    h1.run(1, "create", "web", "--size=4M", "--members=3");
    h1.run(0, "replace", "--pool", "h1:p", "--cancel");
    h1.run(0, "create", "web", "--size=4M", "--members=3");
  }

  @Test
  void aLostPoolIsReplacedAndItsFileIsRemovedWhenItReturns() throws Exception {
    h1.stop();
    h1.replacingAfter(Duration.ZERO).start();
    Host h3 = hosts.add("h3", "p").replacingAfter(Duration.ZERO).start();
    h2.run(0, "create", "db", "--size=4M", "h1:p", "h2:p");
    h3.awaitCopiesIn("db", "h1:p", "h2:p");
    h1.awaitCopiesIn("db", "h1:p", "h2:p");

    h2.stop(); // This node was also the coordinator.
    h1.write("db", 7);
    h1.awaitCopiesIn("db", "h1:p", "h3:p");
    assertThat(h2.files("p")).hasSize(1);

    h2.start();
    eventually(() -> assertThat(h2.files("p")).isEmpty());
    h2.awaitCopiesIn("db", "h1:p", "h3:p");
    h2.assertContents("db", 7);
  }

  @Test
  void aHostThatMissedADeletionServesTheNewVolumeOfThatName() throws Exception {
    Host h3 = hosts.start("h3", "p");
    UUID old =
        MdUuid.parse(
            h1.run(0, "create", "db", "--size=4M", "h1:p", "h2:p", "--json")
                .json()
                .get("uuid")
                .asString());
    h2.awaitCopiesIn("db", "h1:p", "h2:p");
    h2.write("db", 1);
    h2.stop();

    assertThat(h1.run(0, "delete", "db", "--force", "--json").json().get("pendingFiles"))
        .isNotEmpty();
    h3.run(0, "create", "db", "--size=4M");
    h3.write("db", 2);
    assertThat(h2.files("p")).hasSize(1);
    h2.start();

    eventually(() -> h2.assertContents("db", 2));
    eventually(() -> {
      assertThat(hosts.files()).noneMatch(file -> file.contains(old.toString()));
      assertThat(hosts.entries()).noneMatch(path -> path.contains(old.toString()));
    });
  }

  @Test
  void theAdviceOfTargetMapMakesAVolumeCoherent() throws Exception {
    String target = "iqn.2026-01.com.example:shared";
    h1.run(0, "create", "db", "--size=4M");
    h2.awaitCopiesIn("db", "h1:p", "h2:p");
    h1.write("db", 7);
    h1.run(0, "target", "create", target, "--mode", "active-active");

    for (Object[] command : advisedCommands(h1.run(1, "target", "map", target, "db"))) {
      h1.run(0, command);
      h2.run(0, command);
    }

    h2.assertContents("db", 7);
    h1.run(0, "target", "map", target, "db");
  }

  @Test
  @Tag("nightly")
  void theAdviceOfGrowLetsACoherentVolumeOutgrowItsLockRanges() throws Exception {
    h2.stopNode();
    h1.run(0, "create", "db", "--size=4M", "--coherent");
    h1.write("db", 7);
    for (Object[] command : advisedCommands(h1.run(1, "grow", "db", "--size=1025M"))) {
      eventually(() -> h1.run(0, command));
    }
    eventually(() -> h1.run(0, "grow", "db", "--size=1025M"));
  }

  @Test
  void theFilesOfAForgottenVolumeAreAdoptedOnAllNodes() throws Exception {
    h1.run(0, "create", "db", "--size=4M");
    h1.write("db", 7);
    h1.run(0, "stop", "db", "--forget");
    eventually(() -> assertThat(h2.arrays()).isEmpty());

    eventually(() -> h2.run(0, "assemble", "db", "--remember"));
    h1.awaitCopiesIn("db", "h1:p", "h2:p");
    h1.assertContents("db", 7);
  }

  @Test
  void createsAndDeletesLeaveNothingBehind() throws Exception {
    assertNothingRemainsOf(3);
  }

  @Test
  @Tag("nightly")
  @Timeout(value = 30, unit = TimeUnit.MINUTES)
  void twoHundredCreatesAndDeletesLeaveNothingBehind() throws Exception {
    createAndDelete(0);
    long threads = threads();
    long descriptors = descriptors();
    assertNothingRemainsOf(200);
    // The margin is for the pools of threads and connections, and is far below one per volume.
    eventually(() -> assertThat(threads()).isLessThan(threads + 20));
    eventually(() -> assertThat(descriptors()).isLessThan(descriptors + 20));
  }

  private static long threads() {
    return Thread.getAllStackTraces().size();
  }

  private static long descriptors() throws IOException {
    try (Stream<Path> open = Files.list(Path.of("/proc/self/fd"))) {
      return open.count();
    }
  }

  private void assertNothingRemainsOf(int rounds) throws Exception {
    // The first volume creates the directories and the collections.
    createAndDelete(0);
    Pattern ofVolume =
        Pattern.compile("[0-9a-f]{8}-[0-9a-f]{4}-|/deleting/|/remembered/|/records$");
    eventually(() -> {
      assertThat(hosts.files()).noneMatch(ofVolume.asPredicate());
      assertThat(hosts.entries()).noneMatch(ofVolume.asPredicate());
    });
    List<String> files = hosts.files();
    List<String> entries = hosts.entries();
    for (int round = 1; round <= rounds; round++) {
      createAndDelete(round);
    }
    eventually(() -> {
      assertThat(hosts.files()).isSubsetOf(files);
      assertThat(hosts.entries()).isSubsetOf(entries);
      assertThat(h2.state().resolve("node.json")).content().doesNotContain("\"uuid\"");
    });
  }

  private void createAndDelete(int round) throws Exception {
    String name = round % 3 == 0 ? "db" : "v" + round;
    h1.run(0, "create", name, "--size=2M");
    eventually(() -> h2.write(name, 1));
    h2.run(0, "delete", name, "--force");
  }

  /** Most of the time passes in the grace period for the missing host. */
  @Test
  @Tag("nightly")
  void twoOfThreeHostsStartEveryVolumeAfterAPowerCut() throws Exception {
    Host h3 = hosts.start("h3", "p");
    h1.run(0, "create", "near", "--size=4M", "h1:p", "h2:p");
    h1.run(0, "create", "used", "--size=4M", "h1:p", "h3:p");
    h1.run(0, "create", "unused", "--size=4M", "h2:p", "h3:p");
    h1.run(0, "create", "far", "--size=4M", "h3:p");
    h1.write("used", 7);
    for (Host host : List.of(h1, h2, h3)) {
      host.awaitCopiesIn("unused", "h2:p", "h3:p");
      host.awaitCopiesIn("used", "h1:p", "h3:p");
    }
    List.of(h1, h2, h3).forEach(host -> host.node().kill());
    for (Host host : List.of(h1, h2, h3)) {
      host.stopServers();
    }

    h1.start();
    h2.start();
    for (Host host : List.of(h1, h2)) {
      eventually(() -> host.assertContents("near", 0));
      eventually(() -> host.assertContents("used", 7));
      eventually(() -> host.assertContents("unused", 0));
      host.run(1, "detail", "far");
    }
  }

  @Test
  @Tag("nightly")
  void aNodeWithoutASlotReportsAProblem() throws Exception {
    h1.run(0, "create", "db", "--size=4M");
    Host last = h2;
    for (int number = 3; number <= 9; number++) {
      last.awaitCopiesIn("db", "h1:p", "h2:p");
      last = hosts.start("h" + number);
    }
    Host ninth = last;
    eventually(() ->
        assertThat(ninth.node().execute(new NodeRequest.Problems()).problems())
            .anyMatch(ProblemCode.ARRAY_WAITING::matches));
    h1.run(1, "create", "web", "--size=4M");
    assertThat(h1.files("p")).hasSize(1);
  }
}
