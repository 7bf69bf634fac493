package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.MIB;
import static io.mirrorctl.cli.command.array.VolumeHosts.advisedCommands;
import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.NodeRig;
import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.node.daemon.PoolOverview;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/** Tests the commands for volumes on a node without a cluster, whose pools share one disk. */
class SingleHostVolumesTest {
  @TempDir Path directory;
  private VolumeHosts hosts;
  private Host host;

  @BeforeEach
  void start() throws Exception {
    hosts = VolumeHosts.standalone(directory);
    host = hosts.start("h", "a", "b", "c");
  }

  @AfterEach
  void stop() throws IOException {
    hosts.close();
  }

  private JsonNode create(String name) {
    return host.run(0, "create", name, "--size=4M", "h:a", "b", "--json").json();
  }

  private void restart() throws Exception {
    host.stop();
    host.start();
  }

  @Test
  void aVolumeIsCreatedGrownRestartedAndDeleted() throws Exception {
    JsonNode created = create("db");
    assertThat(created.get("created").asBoolean()).isTrue();
    assertThat(created.get("sizeBytes").asLong()).isEqualTo(4 * MIB);
    assertThat(created.get("sectorBytes").asInt()).isEqualTo(512);
    assertThat(host.detail("db").checksums()).isPresent();
    host.assertContents("db", 0);
    host.write("db", 7);

    JsonNode repeated = create("db");
    assertThat(repeated.get("created").asBoolean()).isFalse();
    assertThat(repeated.get("uuid")).isEqualTo(created.get("uuid"));
    host.run(1, "create", "db", "--size=8M", "h:a", "h:b");

    host.run(0, "grow", "db", "--size=12M", "--dry-run");
    assertThat(host.detail("db").sizeBytes()).isEqualTo(4 * MIB);
    host.run(0, "grow", "db", "--size=+8M");
    restart();
    assertThat(host.detail("db").sizeBytes()).isEqualTo(12 * MIB);
    host.assertContents("db", 7);
    assertThat(host.run(0, "config", "--json").json().has("arrays")).isFalse();
    host.run(0, "check", "db");

    host.run(4, "delete", "db");
    host.run(0, "delete", "db", "--dry-run");
    host.assertContents("db", 7);
    assertThat(host.run(0, "delete", "db", "--force", "--json").json().get("pendingFiles"))
        .isEmpty();
    assertThat(host.files("a")).isEmpty();
    assertThat(host.files("b")).isEmpty();
    assertThat(create("db").get("uuid")).isNotEqualTo(created.get("uuid"));
    host.assertContents("db", 0);
  }

  @Test
  void aRefusedCreateLeavesNothingBehind() throws Exception {
    Path disk = Files.write(directory.resolve("disk"), new byte[8 * MIB]);
    host.run(2, "create", "db");
    host.run(2, "create", "../db", "--size=4M");
    host.run(2, "create", "db", "--size=0");
    host.run(2, "create", "db", "--size=max", "h:a");
    host.run(2, "create", "db", "--size=4M", "--members=9");
    host.run(2, "create", "db", "--size=4M", "--members=3", "h:a", "h:b");
    host.run(2, "create", "db", "--size=4M", "--sector-size=1024");
    host.run(2, "create", "db", "--size=4M", "--bitmap=none");
    host.run(2, "create", "db", "--size=4M", "--coherent", "h:a");
    host.run(2, "create", "db", "--size=4M", "h:a", disk);
    host.run(2, "create", "db", "--size=4M", "h:a", "h:x");
    host.run(2, "create", "db", "--size=4M", "h:x");
    host.run(2, "create", "db", "--members=2", disk);
    host.run(1, "create", "db", "--size=4M", "h:a", "h:a");
    host.run(1, "create", "db", "--size=4M");
    host.run(1, "create", "db", "--size=20", "h:a");
    host.run(1, "create", "db", "--size=4000000T", "h:a");
    host.run(0, "create", "db", "--size=4M", "h:a", "--dry-run");

    assertThat(host.arrays()).isEmpty();
    assertThat(host.overview().volumes()).isEmpty();
    assertThat(host.files("a")).isEmpty();
    assertThat(host.state().resolve("node.arrays/db.json")).doesNotExist();
  }

  @Test
  void volumesAndArraysOnDisksStayApart() throws Exception {
    Path disk = Files.write(directory.resolve("disk"), new byte[8 * MIB]);
    Path other = Files.write(directory.resolve("other"), new byte[8 * MIB]);
    create("db");
    host.run(0, "create", "plain", disk, "missing", "--start");

    host.run(4, "delete", "plain", "--force");
    host.run(1, "delete", "none", "--force");
    host.run(1, "create", "plain", "--size=4M", "h:a");
    host.run(1, "create", "db", other, "--start");
    host.run(1, "add", "plain", "h:c");
    host.run(4, "add", "plain", host.files("a").getFirst(), "--force");
    host.run(1, "add", "db", other);
    host.run(1, "replace", "db", "h:a", "--with", other);
    host.run(1, "grow", "db", "--checksums=off");
    host.run(2, "grow", "db", "--size=max");
    host.run(4, "grow", "db", "--size=2M", "--force");
    host.run(0, "stop", "db");
    host.run(4, "assemble", "alias", host.files("a").getFirst(), host.files("b").getFirst());
    host.run(0, "assemble", "db");

    host.run(0, "stop", "plain", "--forget");
    host.run(0, "delete", "db", "--force");
    create("plain");
    host.run(0, "create", "db", other, "--start");
    restart();
    assertThat(host.arrays()).containsExactly("db", "plain");
    assertThat(host.overview().volumes())
        .extracting(PoolOverview.Volume::name)
        .containsExactly("plain");
  }

  @Test
  void theAdviceMakesAVolumeThatIsRememberedAsReadOnlyWritable() throws Exception {
    create("db");
    host.write("db", 7);
    host.run(0, "stop", "db");
    host.run(0, "assemble", "db", "--readonly", "--remember");
    host.run(0, "stop", "db");

    for (Object[] command : advisedCommands(host.run(0, "assemble", "db"))) {
      eventually(() -> host.run(0, command));
    }

    assertThat(host.detail("db").readOnly()).isFalse();
    host.assertContents("db", 7);
  }

  @Test
  void aForgottenVolumeIsAdoptedByItsUuid() throws Exception {
    String uuid = create("db").get("uuid").asString();
    host.write("db", 7);
    List<Path> before = host.files("a");
    host.run(0, "stop", "db", "--forget");
    restart();
    assertThat(host.arrays()).isEmpty();
    host.run(4, "create", "db", "--size=4M", "h:a", "h:b");
    eventually(() ->
        assertThat(host.overview().files())
            .extracting(PoolOverview.UnusedFile::state)
            .containsExactly("unclaimed", "unclaimed"));

    host.run(1, "assemble", "db", "--remember", "--uuid", new UUID(1, 2));
    host.run(0, "assemble", "db", "--remember", "--uuid", uuid);
    host.assertContents("db", 7);
    assertThat(host.files("a")).hasSize(1).doesNotContainAnyElementsOf(before);

    String file = "h:a/" + host.files("a").getFirst().getFileName();
    host.run(4, "delete", file, "--force");
    host.run(0, "stop", "db", "--forget");
    host.run(4, "delete", file);
    host.run(0, "delete", file, "--force");
    assertThat(host.files("a")).isEmpty();
    assertThat(host.files("b")).hasSize(1);
  }

  @Test
  void theOperatorChoosesAmongVolumesOfTheSameName() throws Exception {
    host.run(0, "create", "db", "--size=4M", "h:c");
    host.run(0, "stop", "db", "--forget");
    Path first = host.files("c").getFirst();
    Path away = Files.move(first, directory.resolve("away"));
    String second = create("db").get("uuid").asString();
    host.write("db", 7);
    host.run(0, "stop", "db", "--forget");
    Files.move(away, first);

    host.run(1, "assemble", "db", "--remember");
    host.run(0, "assemble", "db", "--remember", "--uuid", second);
    host.assertContents("db", 7);
    assertThat(first).exists();
  }

  @Test
  void aLostRecordIsNotRestoredAndItsFilesRemain() throws Exception {
    create("db");
    host.write("db", 7);
    Path record = host.state().resolve("node.arrays/db.json");
    Files.delete(record);
    host.run(0, "fail", "db", host.files("b").getFirst());
    host.run(0, "re-add", "db", host.files("b").getFirst(), "--wait");
    restart();

    assertThat(record).doesNotExist();
    assertThat(host.arrays()).isEmpty();
    host.run(0, "assemble", "db", "--remember");
    host.assertContents("db", 7);
  }

  @Test
  void theCommandsForMembersNameThemByTheirPools() throws Exception {
    create("db");
    assertNames("h:a", "replace", "db", "h:a", "--with", "h:c", "--dry-run");
    assertNames("h:b", "fail", "db", "h:b");
    assertNames("h:b", "re-add", "db", "h:b", "--wait");
    assertNames("h:c", "replace", "db", "h:a", "--with", "h:c", "--wait");
    host.awaitCopiesIn("db", "h:b", "h:c");
    assertNames("h:c", "fail", "db", "h:c");
    assertNames("h:c", "remove", "db", "h:c", "--dry-run");
    assertNames("h:c", "remove", "db", "h:c");
    assertNames("h:a", "add", "db", "h:a");
  }

  @Test
  void replaceWithRemoveReturnsWhenTheOldFileHasLeftTheVolume() throws Exception {
    create("db");
    host.write("db", 7);
    host.run(2, "replace", "--pool", "h:a", "--remove");
    assertNames("h:a", "replace", "db", "h:a", "--with", "h:c", "--remove", "--dry-run");
    assertNames("h:a", "replace", "db", "h:a", "--with", "h:c", "--remove");
    assertThat(host.detail("db").members()).hasSize(2);

    host.run(0, "sync", "db", "--pause");
    host.run(0, "replace", "db", "h:b", "--with", "h:a");
    host.run(0, "replace", "db", "h:b", "--with", "h:a", "--remove", "--dry-run");
    host.run(1, "replace", "db", "h:b", "--with", "h:c", "--remove");
    host.run(0, "sync", "db", "--resume");
    host.awaitCopiesIn("db", "h:a", "h:c");
    VolumeHosts.eventually(() -> assertThat(host.files("b")).isEmpty());
    host.assertContents("db", 7);
  }

  private void assertNames(String pool, Object... command) {
    assertThat(host.run(0, command).out()).contains(pool).doesNotContain(directory.toString());
  }

  @Test
  void aVolumeThatOutgrowsItsBitmapGetsAdviceThatAVolumeAllows() throws Exception {
    create("db");
    long fileBytes = Files.size(host.files("a").getFirst());

    assertThat(host.run(1, "grow", "db", "--size=32T").err())
        .contains("bitmap", "--size")
        .doesNotContain("--bitmap", "--chunk");
    assertThat(host.files("a").getFirst()).hasSize(fileBytes);
    host.run(0, "grow", "db", "--size=8M");
  }

  @Test
  void membersMoveBetweenPools() throws Exception {
    create("db");
    host.write("db", 7);
    host.run(0, "replace", "db", "h:a", "--with", "h:c", "--dry-run");
    assertThat(host.files("c")).isEmpty();
    host.run(0, "replace", "db", "h:a", "--with", "h:c", "--wait");
    host.awaitCopiesIn("db", "h:b", "h:c");
    eventually(() -> assertThat(host.files("a")).isEmpty());

    host.run(0, "fail", "db", "h:b");
    host.run(0, "re-add", "db", "h:b", "--wait");
    host.run(0, "grow", "db", "--members=3");
    host.run(0, "add", "db", "h:a", "--wait");
    host.awaitCopiesIn("db", "h:a", "h:b", "h:c");
    restart();
    host.awaitCopiesIn("db", "h:a", "h:b", "h:c");
    host.assertContents("db", 7);
  }

  /** Most of the time passes in the grace period for the missing pool. */
  @Test
  @Tag("nightly")
  void volumesStartDegradedWithoutACommand() throws Exception {
    create("db");
    create("web");
    host.write("db", 7);
    host.stop();
    Files.move(host.pool("b"), directory.resolve("away"));
    host.start();

    eventually(() -> host.assertContents("db", 7));
    eventually(() -> host.assertContents("web", 0));
    Files.move(directory.resolve("away"), host.pool("b"));
    host.awaitCopiesIn("db", "h:a", "h:b");
  }

  @Test
  void noFileOfAPoolWithoutItsMarkerIsUsed() throws Exception {
    create("db");
    host.write("db", 1);
    host.stop();
    Path file = host.files("b").getFirst();
    byte[] before = Files.readAllBytes(file);
    Path marker = host.pool("b").resolve(PoolMarker.FILE_NAME);
    Path away = Files.move(marker, directory.resolve("away"));
    host.start();

    host.run(1, "assemble", "db", file, "--run");
    host.run(0, "assemble", "--volumes", "--run");
    host.write("db", 2);
    host.run(1, "re-add", "db", file);
    Files.copy(host.pool("c").resolve(PoolMarker.FILE_NAME), marker);
    host.run(1, "re-add", "db", file);
    assertThat(host.detail("db").members()).hasSize(1);
    assertThat(file).hasBinaryContent(before);

    Files.move(away, marker, StandardCopyOption.REPLACE_EXISTING);
    host.run(0, "re-add", "db", file);
    host.awaitCopiesIn("db", "h:a", "h:b");
    host.assertContents("db", 2);
  }

  @Test
  void aVolumeStartsWithoutAFileWhoseSuperblockIsDamaged() throws Exception {
    create("db");
    host.write("db", 1);
    host.run(0, "stop", "db");
    Path file = host.files("b").getFirst();
    long arrayName = 4096 + 32;
    NodeRig.overwrite(file, arrayName, "damaged");
    byte[] damaged = Files.readAllBytes(file);

    host.run(4, "assemble", "db");
    host.run(0, "assemble", "db", "--run");
    host.assertContents("db", 1);
    host.write("db", 2);
    restart();
    eventually(() -> host.assertContents("db", 2));
    assertThat(file).hasBinaryContent(damaged);
  }

  @Test
  void aStalePoolAloneStartsNoVolume() throws Exception {
    create("db");
    create("web");
    host.write("db", 1);
    Path away = directory.resolve("away");
    host.stop();
    Files.move(host.pool("b"), away);
    Files.createDirectory(host.pool("b"));
    host.start();

    host.run(0, "assemble", "--volumes", "--run");
    host.write("db", 2);
    host.write("web", 2);
    host.stop();
    Files.delete(host.pool("b"));
    Files.move(away, host.pool("b"));
    Files.move(host.pool("a"), away);
    host.start();

    assertThat(host.run(1, "assemble", "--volumes", "--run", "--json").json().get("arrays"))
        .extracting(array -> array.get("outcome").asString())
        .containsExactly("failed", "failed");
    Files.move(away, host.pool("a"));
    eventually(() -> host.assertContents("db", 2));
    eventually(() -> host.assertContents("web", 2));
  }
}
