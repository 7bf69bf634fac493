package io.mirrorctl.it;

import static io.mirrorctl.it.ClusterNodes.connect;
import static io.mirrorctl.it.ClusterNodes.detail;
import static io.mirrorctl.it.ClusterNodes.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.nbd.client.NbdDevice;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests resizing an array that two nodes are using, and then changing its type of bitmap. */
@Tag("slow")
class GrowIT {
  private static final int BLOCK = 4096;

  @TempDir Path directory;

  private static void assertExitStatus(Tool.Output output, int status) {
    assertThat(output.status()).as("%s", output).isEqualTo(status);
  }

  private static Tool.Output grow(NodeProcess node, Object... options) {
    List<Object> words = new ArrayList<>(List.of("grow", "m"));
    words.addAll(List.of(options));
    words.addAll(List.of("--socket", node.ready().socket()));
    return MemberFiles.mirrorctl(words.toArray()).runUnchecked();
  }

  @Test
  void anArrayGrowsWhileInUseAndCanBecomeUnclustered() throws Exception {
    List<Path> disks =
        MemberFiles.createShared(32 << 20, directory.resolve("a"), directory.resolve("b"));
    String assemble = MemberFiles.assemble("m", disks);
    try (var cluster = new ClusterNodes(directory, Duration.ofSeconds(10))) {
      NodeProcess one = cluster.start("n1", "--assemble", assemble);
      NodeProcess two = cluster.start("n2", "--assemble", assemble);
      assertExitStatus(grow(one, "--size", "8M"), 4);
      assertExitStatus(grow(one, "--size", "8M", "--force"), 0);
      try (SequenceNumberWriter first = SequenceNumberWriter.start(connect(one), 0);
          SequenceNumberWriter second = SequenceNumberWriter.start(connect(two), 4 << 20)) {
        eventually("both write", () -> first.count() > 10 && second.count() > 10);
        assertExitStatus(grow(two, "--size", "max"), 0);
        long written = first.count();
        eventually(
            "both go on", () -> first.count() > written + 10 && second.count() > written + 10);
        assertThat(first.stop()).isEmpty();
        assertThat(second.stop()).isEmpty();
        try (NbdDevice here = connect(one);
            NbdDevice there = connect(two)) {
          assertThat(here.sizeBytes()).isEqualTo(there.sizeBytes()).isGreaterThan(8 << 20);
          long last = here.sizeBytes() - BLOCK;
          there.write(last, ByteBuffer.wrap(block()), WriteOption.NONE);
          ByteBuffer found = ByteBuffer.allocate(BLOCK);
          here.read(last, found);
          assertThat(found.array()).isEqualTo(block());
          first.check(there);
          second.check(here);
        }
      }
      Tool.Output refused = grow(one, "--bitmap", "internal");
      assertExitStatus(refused, 4);
      assertThat(refused.err()).contains("n2");
      MemberFiles.mirrorctl("stop", "m", "--socket", two.ready().socket()).run();
      ClusterNodes.awaitInSync(one);
      assertExitStatus(grow(one, "--bitmap", "internal"), 0);
      assertThat(detail(one).bitmap().kind()).isEqualTo("internal");
      assertExitStatus(grow(one, "--bitmap", "clustered", "--nodes", "6"), 0);
      MemberFiles.mirrorctl(
              "assemble", "m", disks.get(0), disks.get(1), "--socket", two.ready().socket())
          .run();
      assertThat(ClusterNodes.slots(two)).containsExactly("n1 active", "n2 active");
      cluster.stopCleanly();
    }
    MemberFiles.assertEqualAndClean(disks);
  }

  private static byte[] block() {
    byte[] data = new byte[BLOCK];
    Arrays.fill(data, (byte) 7);
    return data;
  }
}
