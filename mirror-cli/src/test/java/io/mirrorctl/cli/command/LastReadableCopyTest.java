package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ProblemCode;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests an array whose faulty disk holds the only readable copy of a sector. */
class LastReadableCopyTest {
  private static final long SECTOR = 1 << 20;
  private static final String DATA = "the last copy";

  @TempDir Path directory;
  private NodeRig rig;
  private HealthRig node;
  private UnreliableDisk source;
  private Path old;

  @BeforeEach
  void loseASectorOfTheOnlyInSyncDisk() throws Exception {
    rig = NodeRig.start(directory);
    node = new HealthRig(rig.node(), directory);
    List<Path> disks = rig.members(BitmapKind.INTERNAL, "a", "b");
    source = new UnreliableDisk(disks.get(0));
    old = disks.get(1);
    node.succeed("assemble", "m", source, old);
    node.succeed("wait", "m");
    rig.node().device("m").write(SECTOR, ByteBuffer.allocate(4096).put(0, DATA.getBytes(UTF_8)));
    rig.node().device("m").flush();
    node.succeed("fail", "m", old);
    // The write marks the sector's chunk, so that a re-add has to copy the sector.
    rig.node().device("m").write(SECTOR + 4096, ByteBuffer.allocate(4096));
    source.failReadsAt(Files.readString(old, ISO_8859_1).indexOf(DATA));
    assertThatThrownBy(this::readSector).isInstanceOf(IOException.class);
  }

  @AfterEach
  void stop() throws IOException {
    try (var _ = source) {
      rig.close();
    }
  }

  private String readSector() throws IOException {
    ByteBuffer buffer = ByteBuffer.allocate(4096);
    rig.node().device("m").read(SECTOR, buffer);
    return new String(buffer.array(), 0, DATA.length(), UTF_8);
  }

  @Tag("slow")
  @Test
  void followingTheAdviceKeepsTheCopy() throws IOException {
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(
            () -> assertThat(node.run("detail", "m").out()).contains("mirrorctl add m NEW"));
    assertThat(node.run("detail", "m").out()).doesNotContain("mirrorctl re-add");
    node.applyRemedy(ProblemCode.ARRAY_DEGRADED, old);

    assertThat(node.awaitProblem(ProblemCode.DISK_FAILED, old).command()).isEmpty();
    node.succeed("stop", "m");
    node.succeed("assemble", "m", old, "--readonly", "--run");
    assertThat(readSector()).isEqualTo(DATA);
  }

  @Test
  void theDiskCanBeRemovedOnceTheDataIsRestored() throws IOException {
    node.succeed("add", "m", node.emptyDisk());
    assertThat(node.awaitProblem(ProblemCode.DISK_FAILED, old).command()).isEmpty();

    rig.node().device("m").write(SECTOR, ByteBuffer.allocate(4096));
    await()
        .atMost(TestTimeout.AFTER)
        .until(() -> node.find(ProblemCode.DISK_FAILED).orElseThrow().command().isPresent());
    node.applyRemedy(ProblemCode.DISK_FAILED, old);
  }

  @Test
  void noCommandReAddsTheDiskUnlessItIsForced() throws IOException {
    byte[] before = Files.readAllBytes(old);
    assertReAddIsRefused();
    node.succeed("remove", "m", old);
    assertReAddIsRefused();
    assertThat(Files.readAllBytes(old)).isEqualTo(before);

    node.succeed("re-add", "m", old, "--force");
    assertThat(Files.readAllBytes(old)).isNotEqualTo(before);
  }

  private void assertReAddIsRefused() {
    for (String command : List.of("re-add", "add")) {
      assertThat(node.run(command, "m", old).code()).isEqualTo(ExitCode.PROTECTED.code());
      assertThat(node.run(command, "m", old, "--dry-run").code())
          .isEqualTo(ExitCode.PROTECTED.code());
    }
  }
}
