package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ObjectArrays;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScrubResult;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.OptionalLong;

/** Test helpers for the array {@code m}, which has checksums and is filled with letters. */
final class ChecksumArrays {
  static final int MIB = 1 << 20;

  private ChecksumArrays() {}

  /** Creates the files a and b, and the array on them. */
  static List<Path> create(Path directory, Object... more) {
    List<Path> disks = List.of(directory.resolve("a"), directory.resolve("b"));
    Tool.of("truncate", "-s", "16M", disks.get(0), disks.get(1)).run();
    Object[] always = {"create", "m", disks.get(0), disks.get(1), "--checksums", "--assume-clean"};
    MemberFiles.mirrorctl(ObjectArrays.concat(always, more, Object.class)).run();
    return disks;
  }

  /** Starts a standalone node. */
  static NodeProcess startStandalone(Path directory, String name, List<Path> disks) {
    return NodeProcess.startIn(
        directory.resolve(name + ".state"),
        directory.resolve(name + ".log"),
        "--name",
        name,
        "--socket",
        directory.resolve(name + ".sock"),
        "--nbd",
        "unix:" + directory.resolve(name + ".nbd"),
        "--assemble",
        MemberFiles.assemble("m", disks));
  }

  private static byte[] letters(char letter) {
    byte[] bytes = new byte[MIB];
    Arrays.fill(bytes, (byte) letter);
    return bytes;
  }

  /** Fills one MiB of the array. */
  static void write(NodeProcess node, long offset, char letter) throws IOException {
    ClusterNodes.awaitExport(node);
    try (NbdDevice client = ClusterNodes.connect(node)) {
      client.write(offset, ByteBuffer.wrap(letters(letter)), WriteOption.NONE);
      client.flush();
    }
  }

  static void assertFilledWith(NodeProcess node, long offset, char letter) throws IOException {
    ClusterNodes.awaitExport(node);
    try (NbdDevice client = ClusterNodes.connect(node)) {
      ByteBuffer read = ByteBuffer.allocate(MIB);
      client.read(offset, read);
      assertThat(Arrays.mismatch(read.array(), letters(letter)))
          .as("first wrong byte")
          .isEqualTo(-1);
    }
  }

  static ArrayDetail awaitChecksums(NodeProcess node) throws IOException, InterruptedException {
    OptionalLong limit = OptionalLong.of(TestTimeout.AFTER.toMillis());
    return ClusterNodes.ask(
        node, new NodeRequest.Wait("m", NodeRequest.Wait.Until.CHECKSUMS, limit));
  }

  /** Waits until the array has no CRC-32C checksums, which its notices would mention. */
  static void awaitConversion(NodeProcess node) {
    ClusterNodes.eventually(
        "the conversion",
        () ->
            ClusterNodes.detail(node).notices().stream()
                .noneMatch(notice -> notice.contains("converted")));
  }

  static ScrubResult checkAndRepair(NodeProcess node) throws IOException, InterruptedException {
    return ClusterNodes.ask(node, NodeRequest.Scrub.checking("m").withMend(true));
  }
}
