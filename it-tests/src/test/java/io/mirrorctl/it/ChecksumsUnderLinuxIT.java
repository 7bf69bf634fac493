package io.mirrorctl.it;

import static io.mirrorctl.it.ChecksumArrays.MIB;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.it.KernelCheck.Step;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Verifies that Linux md accepts arrays with checksums, and never leaves outdated ones valid. */
@Tag("nightly")
@Timeout(value = 10 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ChecksumsUnderLinuxIT {
  /** Long enough that no node takes over from another before the test has killed both. */
  private static final Duration SESSION_TIMEOUT = Duration.ofSeconds(10);

  @TempDir Path directory;
  private BitmapKind bitmap = BitmapKind.NONE;
  private List<Path> disks = List.of();

  private interface Work {
    void run(NodeProcess first, NodeProcess last) throws Exception;
  }

  private void create(BitmapKind kind) {
    bitmap = kind;
    disks =
        kind == BitmapKind.CLUSTERED
            ? ChecksumArrays.create(directory, "--bitmap-chunk=1M", "--cluster=c")
            : ChecksumArrays.create(directory, "--bitmap-chunk=1M");
  }

  /** Runs the array on some nodes of a cluster, or on one node if it is not clustered. */
  private void withNodes(String name, int count, Work work) throws Exception {
    if (bitmap == BitmapKind.CLUSTERED) {
      Path files = Files.createDirectories(directory.resolve("nodes"));
      try (var nodes = SharedArrayNodes.start(files, disks, SESSION_TIMEOUT, count)) {
        work.run(nodes.node(0), nodes.node(count - 1));
      }
    } else {
      try (NodeProcess node = ChecksumArrays.startStandalone(directory, name, disks)) {
        work.run(node, node);
      }
    }
  }

  private Map<String, String> useWithLinux(UnaryOperator<KernelCheck> use) {
    Path kept = directory.resolve("kept");
    var values = use.apply(KernelCheck.of(disks.get(0), disks.get(1)).keepIn(kept)).run();
    disks = List.of(kept.resolve("m0.img"), kept.resolve("m1.img"));
    assertThat(values).containsEntry("clustered", bitmap == BitmapKind.CLUSTERED ? "yes" : "no");
    return values;
  }

  @ParameterizedTest
  @CsvSource({"INTERNAL, false", "INTERNAL, true", "CLUSTERED, false", "CLUSTERED, true"})
  void aWriteByLinuxInvalidatesTheChecksums(BitmapKind kind, boolean cutsPower) throws Exception {
    create(kind);
    withNodes(
        "before",
        1,
        (node, _) -> {
          ChecksumArrays.write(node, 0, 'x');
          ChecksumArrays.write(node, 8 * MIB, 'y');
          ChecksumArrays.awaitChecksums(node);
          assertThat(node.terminate()).as(node.log()).isZero();
        });
    assertThat(MemberFiles.superblock(disks.getFirst()).keepsChecksums()).isTrue();

    var values =
        useWithLinux(linux -> cutsPower ? linux.cutPowerAfter(Step.WRITE) : linux.writing());

    assertThat(values).containsEntry("write_rc", "0");
    assertFlagCleared();
    assertChecksumsDescribe('w', 'y');
  }

  /**
   * Only the bits of the crashed nodes show that the stored checksums are outdated. An idle kernel
   * keeps the flag, so it must keep those bits. It does so only if one slot has bits, because it
   * overwrites its own slot with the bits of the others; see docs/protocols/checksums.md.
   */
  @ParameterizedTest
  @CsvSource({"INTERNAL, RESYNC", "INTERNAL, IDLE", "CLUSTERED, RESYNC", "CLUSTERED, IDLE"})
  void linuxDoesNotHideTheWritesOfCrashedNodes(BitmapKind kind, Step step) throws Exception {
    create(kind);
    withNodes(
        "before",
        2,
        (first, last) -> {
          ChecksumArrays.awaitChecksums(first);
          ChecksumArrays.write(step == Step.IDLE ? last : first, 0, 'x');
          ChecksumArrays.write(last, 8 * MIB, 'y');
          first.kill();
          last.kill();
        });
    assertThat(MemberFiles.dirtyChunks(disks.getFirst())).isEqualTo(2);

    var _ = useWithLinux(linux -> linux.cutPowerAfter(step));

    if (step == Step.RESYNC) {
      assertFlagCleared();
    }
    assertChecksumsDescribe('x', 'y');
  }

  private void assertFlagCleared() throws IOException {
    for (Path disk : disks) {
      assertThat(MemberFiles.superblock(disk).keepsChecksums()).as("flag of %s", disk).isFalse();
    }
  }

  /** Asserts that the data is readable without findings, and that the checksums protect it. */
  private void assertChecksumsDescribe(char atStart, char inMiddle) throws Exception {
    withNodes(
        "after",
        1,
        (node, _) -> {
          ChecksumArrays.assertFilledWith(node, 0, atStart);
          ChecksumArrays.assertFilledWith(node, 8 * MIB, inMiddle);
          ChecksumArrays.awaitChecksums(node);
          assertThat(ChecksumArrays.checkAndRepair(node).mismatches()).isEmpty();
          assertThat(ClusterNodes.ask(node, new NodeRequest.Damage("m", false)).entries())
              .isEmpty();

          MemberFiles.corrupt(disks.getFirst(), 0);
          assertThat(ChecksumArrays.checkAndRepair(node).mendedBytes()).isEqualTo(4096);
          ChecksumArrays.assertFilledWith(node, 0, atStart);
        });
  }
}
