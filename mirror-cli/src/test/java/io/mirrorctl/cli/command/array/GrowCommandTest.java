package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.MemberImages;
import io.mirrorctl.cli.command.NodeRig;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SyncState;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.OptionalInt;
import java.util.OptionalLong;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

class GrowCommandTest {
  @TempDir Path directory;
  private NodeRig rig;
  private List<Path> disks;

  @BeforeEach
  void start() throws IOException, InterruptedException {
    rig = NodeRig.start(directory);
    disks = rig.mirror();
  }

  @AfterEach
  void stop() throws IOException {
    rig.close();
  }

  private Cli.Run run(int status, Object... arguments) {
    Cli.Run run = rig.run(arguments);
    assertThat(run.code()).as(run.err()).isEqualTo(status);
    return run;
  }

  private long detail(String key) {
    return run(0, "detail", "m", "--json").json().get(key).asLong();
  }

  private void writeExt4Superblock(int kibibytes) throws IOException {
    ByteBuffer block = ByteBuffer.allocate(4096).order(ByteOrder.LITTLE_ENDIAN);
    block.putInt(1024 + 4, kibibytes).putShort(1024 + 0x38, (short) 0xEF53);
    run(0, "stop", "m");
    try (LocalMirror mirror = LocalMirror.assemble(disks.get(0), disks.get(1))) {
      mirror.write(0, block);
    }
    run(0, "assemble", "m", disks.get(0), disks.get(1));
  }

  @Test
  void aShrinkWithoutAUnitSuggestsKibibytesInsteadOfForce() {
    run(0, "grow", "m", "--size", "1048576", "--force");
    assertThat(run(4, "grow", "m", "--size", "6000").err())
        .contains("6000 bytes", "--size 6000K")
        .doesNotContain("--force");
    run(4, "grow", "m", "--size", "6000", "--force");
    assertThat(run(2, "grow", "m", "--size", "2000").err()).contains("--size 2000K");
    run(0, "grow", "m", "--size", "6000K", "--assume-clean");
    assertThat(detail("sizeBytes")).isEqualTo(6000 << 10);
    run(0, "grow", "m", "--size", "6291456", "--assume-clean");
    assertThat(detail("sizeBytes")).isEqualTo(6291456);
  }

  /** Returns the last byte of the first 4 MiB of the array on each disk. */
  private List<Byte> probes() throws IOException {
    long at = (1 << 20) + (4 << 20) - 1;
    return List.of(
        MemberImages.read(disks.get(0), at, 1)[0], MemberImages.read(disks.get(1), at, 1)[0]);
  }

  @Test
  void onlyAssumeCleanUndoesAShrink() throws IOException {
    long before = detail("sizeBytes");
    for (Path disk : disks) {
      NodeRig.overwrite(disk, (1 << 20) + (4 << 20) - 1, "x");
    }

    String undo = "grow m --size %dK --assume-clean".formatted(before >> 10);
    assertThat(run(0, "grow", "m", "--size", "2M", "--force").err()).contains(undo);
    run(0, (Object[]) undo.split(" "));
    assertThat(probes()).containsOnly((byte) 'x');

    run(0, "grow", "m", "--size", "2M", "--force");
    assertThat(run(0, "grow", "m", "--size", "max", "--dry-run").out()).contains("be zeroed");
    assertThat(probes()).containsOnly((byte) 'x');
    run(0, "grow", "m", "--size", "max");
    assertThat(probes()).containsOnly((byte) 0);
    assertThat(detail("sizeBytes")).isEqualTo(before);
  }

  @Test
  void aLongZeroingReportsItsProgress() throws Exception {
    run(0, "grow", "m", "--bitmap", "none");
    for (long end = 16 << 20; end <= 400 << 20; end += 16 << 20) {
      for (Path disk : disks) {
        NodeRig.overwrite(disk, end - 1, "x");
      }
    }
    var grow =
        new NodeRequest.Grow(
            "m", OptionalInt.empty(), OptionalLong.of(NodeRequest.Grow.LARGEST), false, false);
    List<SyncState> reports = new ArrayList<>();

    ArrayDetail grown = new NodeClient(rig.socket()).call(grow, SyncState.class, reports::add);

    assertThat(grown.sizeBytes()).isEqualTo(399 << 20);
    assertThat(reports.getFirst().percent()).isStrictlyBetween(0.0, 100.0);
    assertThat(MemberImages.read(disks.getLast(), (400 << 20) - 1, 1)).containsOnly(0);
  }

  @Test
  void aPlusSignAddsToTheCurrentSize() {
    run(0, "grow", "m", "--size", "1.5 MiB", "--force");
    run(0, "grow", "m", "--size", "+1M", "--dry-run");
    for (String invalid : List.of("+0", "+10", "+max", "++1M", "-1M", "+9223372036854775000")) {
      run(2, "grow", "m", "--size=" + invalid, "--force");
    }

    run(0, "grow", "m", "--size", "+0.5Mi", "--force", "--assume-clean");

    assertThat(detail("sizeBytes")).isEqualTo(2 << 20);
  }

  @Test
  void ratesAndSectorSizesAcceptUnits() {
    run(0, "sync", "m", "--min", "1.5 MiB/s", "--max", "1536K");
    run(2, "sync", "m", "--min", "1.5 MiB/s", "--max", "1535K/s");
    run(2, "grow", "m", "--logical-block-size", "4G");
    run(0, "grow", "m", "--logical-block-size", "4K");
    assertThat(detail("logicalBlockBytes")).isEqualTo(4096);
  }

  @Test
  void theSectorSizeChangesWithoutTheFieldThatOlderKernelsReject() {
    run(2, "grow", "m", "--sector-size", "0");
    run(2, "grow", "m", "--sector-size", "4096", "--size", "max");
    assertThat(run(0, "grow", "m", "--sector-size", "4096", "--dry-run").out())
        .contains("4096-byte sectors (currently 512)");
    run(0, "grow", "m", "--sector-size", "4096");
    assertThat(detail("logicalBlockBytes")).isZero();
    run(0, "stop", "m");
    assertThat(Cli.run("examine", disks.getFirst()).out())
        .containsPattern("Sector Size *: 4096 bytes");
  }

  @Test
  void theSectorSizeAndTheLogicalBlockSizeStayEqual() {
    run(0, "grow", "m", "--logical-block-size", "4096");
    run(0, "grow", "m", "--sector-size", "2048");
    assertThat(detail("logicalBlockBytes")).isEqualTo(2048);
    run(0, "grow", "m", "--logical-block-size", "0");
    assertThat(run(0, "grow", "m", "--sector-size", "4096", "--dry-run").out())
        .contains("(currently 512)");
  }

  @Test
  void aShrinkNeverTruncatesAFileSystem() throws IOException {
    long before = detail("sizeBytes");
    writeExt4Superblock(4096);
    assertThat(run(4, "grow", "m", "--size", "2M").err())
        .contains("ends at 4096 KiB")
        .doesNotContain("--force");
    run(4, "grow", "m", "--size", "2M", "--force");
    assertThat(detail("sizeBytes")).isEqualTo(before);

    writeExt4Superblock(2048);
    assertThat(run(4, "grow", "m", "--size", "2M").err()).contains("to 2M", "--force");
    run(0, "grow", "m", "--size", "2M", "--force");
    assertThat(detail("sizeBytes")).isEqualTo(2 << 20);
  }

  @Test
  void optionsThatHaveNoEffectAreReported() {
    assertThat(
            run(
                    0,
                    "grow",
                    "m",
                    "--logical-block-size",
                    "4096",
                    "--nodes",
                    "8",
                    "--bitmap-chunk",
                    "1M")
                .err())
        .contains("--nodes has no effect", "--bitmap-chunk has no effect")
        .doesNotContain("--assume-clean");
    assertThat(detail("logicalBlockBytes")).isEqualTo(4096);
    assertThat(run(0, "grow", "m", "--bitmap", "none", "--assume-clean").err())
        .contains("--assume-clean has no effect with --bitmap");
  }

  @Test
  void theFileSystemOfALunIsLeftToItsInitiator() {
    String target = "iqn.2026-01.com.example:disks";
    run(0, "target", "create", target);
    run(0, "target", "map", target, "m");
    assertThat(run(0, "grow", "m", "--size", "max", "--resize-fs").out())
        .contains("iscsiadm")
        .doesNotContain("--at");
  }

  @Test
  void resizingTheFileSystemNeverShrinksAndNeedsAMount() {
    run(0, "grow", "m", "--size", "2M", "--force");
    run(2, "grow", "m", "--size", "1M", "--resize-fs", "--force");
    run(2, "grow", "m", "--checksums", "on", "--resize-fs");
    assertThat(run(4, "grow", "m", "--size", "1M", "--resize-fs").err()).doesNotContain("--force");
    run(1, "grow", "m", "--resize-fs");
    run(0, "grow", "m", "--size", "3M", "--resize-fs", "--dry-run");
    assertThat(detail("sizeBytes")).isEqualTo(2 << 20);

    JsonNode grown = run(0, "grow", "m", "--size", "3M", "--resize-fs", "--json").json();
    assertThat(grown.get("sizeBytes").asLong()).isEqualTo(3 << 20);
    assertThat(grown.get("fileSystem").get("resized").asBoolean()).isFalse();
    run(0, "grow", "m", "--size", "3M", "--resize-fs");
  }
}
